// SPDX-License-Identifier: Apache-2.0
// Services: what all services of this node share. One for the agent, in RunnerContext.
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
    NodeServices() = default;  // tests have catalogues of their own
    NodeServices(boost::asio::io_context& io, Registry::Send send, const ConsulClient::All& clients,
                 const std::string& node_id, const ServiceLogins& logins);

    std::shared_ptr<Registry> table;                                  // the servers'
    std::map<std::string, std::shared_ptr<ConsulCatalog>> consuls;    // by cluster; those that are configured
    // By provider, and "consul/CLUSTER" for other Consuls than the default: all that jobs may name.
    std::map<std::string, std::shared_ptr<Catalog>> catalogs;
    CheckResults results;

    Catalog& catalog(const ResolvedService& offer) const;
    std::shared_ptr<void> hold() const;  // in all of them
    // Before an end after which nobody knows what was registered. The servers forget by themselves.
    void settle(int64_t timeout_ns) const;
};

}  // namespace drover::agent
