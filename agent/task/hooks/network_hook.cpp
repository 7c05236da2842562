// SPDX-License-Identifier: Apache-2.0
// The allocation's network, as the driver is told of it: the namespace to join, and name servers. A hosts file is made
// by the drivers whose tasks have files of their own, from the network's `hosts`.
#include "agent/integrations/consul/attributes.h"
#include "agent/task/hooks/hook.h"
#include "base/files.h"
#include "model/connect.h"

namespace drover::agent {

Status network_hook(TaskContext& context) {
    if (!context.network) return {};
    // A driver's namespace ends with what holds it (docker's with the daemon, unless that restores live).
    const auto& path = context.network->path;
    if (!path.empty() && !path_exists(path))  // trusted path: a network namespace
        return make_error(Code::FailedPrecondition,
                          "the network of the allocation is gone ({} does not exist any more)", path);
    auto& config = context.config;
    config.network_isolation = context.network;
    if (const auto* service =
            model::transparent_service_of(*context.group)) {  // NAME.virtual.consul leads there
        const auto& known = context.node->attributes();
        const auto consul = known.find(consul_attribute(service->cluster(), "dns.addr"));
        if (consul != known.end() &&
            !service->connect().sidecar_service().proxy().transparent_proxy().no_dns())
            config.dns = sdk::DnsConfig{{consul->second}, {}, {}};
    }
    // What CNI plugins say of name servers, unless the job says something itself.
    const auto& dns = context.alloc->network_status().dns();
    if (config.dns || dns.servers().empty()) return {};
    config.dns = sdk::DnsConfig{{dns.servers().begin(), dns.servers().end()},
                                {dns.searches().begin(), dns.searches().end()},
                                {dns.options().begin(), dns.options().end()}};
    return {};
}

}  // namespace drover::agent
