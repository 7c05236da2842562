// SPDX-License-Identifier: Apache-2.0
// The catalogs and check results that all services on the node share.
#pragma once
#include <map>
#include <memory>
#include <string>

#include "agent/services/catalog.h"
#include "agent/services/check_results.h"
#include "agent/services/consul_catalog.h"
#include "agent/services/registry.h"

namespace drover::agent {

struct NodeServices {
    NodeServices() = default;  // for tests, which add their own catalogs
    NodeServices(boost::asio::io_context& io, Registry::Send send, const ConsulClient::All& clients,
                 const std::string& node_id, const ServiceLogins& logins);

    std::shared_ptr<Registry> table;                                // the built-in catalog
    std::map<std::string, std::shared_ptr<ConsulCatalog>> consuls;  // by cluster name
    // Keyed by provider, or by "consul/CLUSTER" for a non-default Consul cluster.
    std::map<std::string, std::shared_ptr<Catalog>> catalogs;
    CheckResults results;

    Catalog& catalog(const ResolvedService& resolved) const;
    std::shared_ptr<void> hold() const;  // Catalog::hold() on every catalog
    // Flushes changes to Consul before a shutdown that discards the agent's state. The servers clean up the
    // built-in catalog themselves.
    void settle(int64_t timeout_ns) const;
};

}  // namespace drover::agent
