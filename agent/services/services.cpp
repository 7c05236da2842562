// SPDX-License-Identifier: Apache-2.0
#include "agent/services/services.h"

#include <vector>

#include "agent/services/offer.h"
#include "base/log.h"
#include "base/result.h"

namespace drover::agent {

// Without a Consul agent to register with, the servers' table is the catalogue of "consul" too.
Services::Services(boost::asio::io_context& io, Registry::Send send, const ConsulClient::All& clients,
                   const std::string& node_id, const ServiceLogins& logins)
    : table(std::make_shared<Registry>(io, std::move(send))),
      catalogues{{"nomad", table}, {"consul", table}} {
    for (const auto& [cluster, client] : clients) {
        const std::string suffix = cluster == "default" ? "" : "/" + cluster;
        consuls[cluster] = std::make_shared<ConsulCatalogue>(io, client, node_id + suffix, logins);
        catalogues["consul" + suffix] = consuls[cluster];
    }
}

Catalogue& Services::catalogue(const Offer& offer) const {
    auto found = catalogues.find(offer.row.provider() + "/" + offer.spec.cluster());
    if (found == catalogues.end()) found = catalogues.find(offer.row.provider());
    DROVER_ASSERT(!catalogues.empty());
    return found != catalogues.end() ? *found->second : *catalogues.begin()->second;
}

std::shared_ptr<void> Services::hold() const {
    auto holds = std::make_shared<std::vector<std::shared_ptr<void>>>();
    for (const auto& [provider, catalogue] : catalogues) holds->push_back(catalogue->hold());
    return holds;
}

void Services::settle(int64_t timeout_ns) const {
    for (const auto& [cluster, consul] : consuls)
        if (!consul->settle(timeout_ns))
            log::warn("client.services", "Consul does not answer, and may still have services of this node",
                      {{"cluster", cluster}});
}

}  // namespace drover::agent
