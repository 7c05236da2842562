// SPDX-License-Identifier: Apache-2.0
// Connects server discovery (join/) to the server or client of an AgentProcess.
#include <csignal>

#include "agent/agent.h"
#include "agent/integrations/consul/client.h"
#include "agent/link/remote_cluster.h"
#include "agent/services/consul_advertiser.h"
#include "base/host_port.h"
#include "daemon/agent_process.h"
#include "daemon/certificate_renewer.h"
#include "daemon/join/auto_joiner.h"
#include "daemon/join/probe.h"
#include "server-lite/joinable_server.h"

namespace drover::daemon {

Status AgentProcess::advertise_and_join() {
    const auto& config = settings_.config;
    AutoJoiner::Options o;
    o.plan = join_plan(config);
    o.server = server_ != nullptr;
    o.consul = agent::find_consul(consuls_, "default");
    if (o.plan.implicit_consul) {  // only for joining; services stay in the built-in catalog
        agentconfig::AgentConfig defaults;
        defaults.add_consul();
        DROVER_TRY(o.consul, agent::ConsulClient::create(defaults));
    }
    o.connected = [this] { return (server_ ? server_->health() : client_->health()).has_value(); };
    o.join = [this, region = config.region()](const std::vector<std::string>& addresses,
                                              const http::Canceller& canceller) -> Result<int> {
        if (renewer_) renewer_->set_discovered(addresses);  // joining may need a renewal first
        if (server_) return server_->join_discovered(addresses);
        DROVER_TRY(const auto servers, probe_servers(addresses, tls_, region, canceller));
        remote_->set_discovered(servers);
        return static_cast<int>(servers.size());
    };
    o.give_up = [] { ::kill(::getpid(), SIGTERM); };
    advert_ = agent::ConsulAdvertiser::start(config, o.consul);
    joiner_ = std::make_unique<AutoJoiner>(std::move(o));
    return {};
}

Status AgentProcess::set_servers(std::vector<std::string> addresses) {
    constexpr size_t kAddressesMax = 64;
    if (addresses.size() > kAddressesMax)
        return make_error(Code::InvalidArgument, "{} server addresses were given, expected at most {}",
                          addresses.size(), kAddressesMax);
    for (auto& address : addresses) {
        DROVER_CHECK(parse_host_port(address));
        address = with_default_port(address, kDefaultRpcPort);
    }
    if (!remote_) {
        const auto& own = settings_.config.advertise().rpc();
        if (std::ranges::count(addresses, own) > 0) return {};
        return make_error(Code::InvalidArgument, "this client always uses the server in its own agent, {}",
                          own);
    }
    DROVER_TRY(auto servers, probe_servers(addresses, tls_, settings_.config.region(), http::Canceller()));
    remote_->set_configured(std::move(servers));
    return {};
}

}  // namespace drover::daemon
