// SPDX-License-Identifier: Apache-2.0
#include "agent/services/node_services.h"

#include <vector>

#include "agent/services/resolved_service.h"
#include "base/log.h"
#include "base/result.h"

namespace drover::agent {

// Without a Consul agent, the built-in catalog also serves the "consul" provider.
NodeServices::NodeServices(boost::asio::io_context& io, Registry::Send send, const ConsulClient::All& clients,
                           const std::string& node_id, const ServiceLogins& logins)
    : table(std::make_shared<Registry>(io, std::move(send))), catalogs{{"nomad", table}, {"consul", table}} {
    for (const auto& [cluster, client] : clients) {
        const std::string suffix = cluster == "default" ? "" : "/" + cluster;
        consuls[cluster] = std::make_shared<ConsulCatalog>(io, client, node_id + suffix, logins);
        catalogs["consul" + suffix] = consuls[cluster];
    }
}

Catalog& NodeServices::catalog(const ResolvedService& resolved) const {
    auto found = catalogs.find(resolved.row.provider() + "/" + resolved.spec.cluster());
    if (found == catalogs.end()) found = catalogs.find(resolved.row.provider());
    DROVER_ASSERT(!catalogs.empty());
    return found != catalogs.end() ? *found->second : *catalogs.begin()->second;
}

std::shared_ptr<void> NodeServices::hold() const {
    auto holds = std::make_shared<std::vector<std::shared_ptr<void>>>();
    for (const auto& [provider, catalog] : catalogs) holds->push_back(catalog->hold());
    return holds;
}

void NodeServices::settle(int64_t timeout_ns) const {
    for (const auto& [cluster, consul] : consuls)
        if (!consul->settle(timeout_ns))
            log::warn("client.services", "Consul is unreachable, and may still list this node's services",
                      {{"cluster", cluster}});
}

}  // namespace drover::agent
