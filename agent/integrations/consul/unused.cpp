// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/consul/unused.h"

#include "agent/integrations/consul/options.h"
#include "base/log.h"
#include "base/strings.h"
#include "http/async.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

bool denies_consul_fingerprint(const agentconfig::Client& client) {
    const auto denied = client.options().find("fingerprint.denylist");
    return denied != client.options().end() &&
           std::ranges::any_of(split(denied->second, ','),
                               [](const auto& name) { return trim(name) == "consul"; });
}

// Distinguishes Consul from drover's Consul-compatible API, which has neither ACLs nor DebugConfig.
bool is_from_consul(const http::Response& self) {
    return self.body.find(self.status == 403 ? "Permission denied" : "\"DebugConfig\"") != std::string::npos;
}

}  // namespace

void warn_of_unused_consul(boost::asio::io_context& io, const agentconfig::AgentConfig& config) {
    if (!config.consul().empty() || denies_consul_fingerprint(config.client())) return;
    agentconfig::Consul block;
    const auto options = consul_options(block);
    if (!options) return;
    const Strand strand = boost::asio::make_strand(io);
    http::async_call(strand, http::Client(options->http),
                     {.request = {.url = options->url + "/v1/agent/self"}, .timeout_ns = options->timeout_ns},
                     [address = options->url](const Result<http::Response>& response) {
                         if (!response || !is_from_consul(*response)) return;
                         log::warn("client.consul",
                                   "Consul is running, but services and templates use the built-in catalog; "
                                   "add `consul {}` to the configuration to use Consul",
                                   {{"address", address}});
                     });
}

}  // namespace drover::agent
