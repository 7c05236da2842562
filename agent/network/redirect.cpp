// SPDX-License-Identifier: Apache-2.0
#include "agent/network/redirect.h"

#include "net/iptables.h"
#include "net/netns.h"

namespace drover::agent {
namespace {

std::string redirect_rules(const Redirect& to) {
    std::string text = "*nat\n:MESH-IN - [0:0]\n:MESH-OUT - [0:0]\n";
    if (!to.dns.empty())
        for (const char* protocol : {"udp", "tcp"})
            text += fmt::format("-A OUTPUT -p {} -d {} --dport 53 -j DNAT --to-destination {}\n", protocol,
                                to.dns.substr(0, to.dns.find(':')), to.dns);
    text += "-A OUTPUT -p tcp -j MESH-OUT\n-A MESH-OUT -d 127.0.0.0/8 -j RETURN\n";
    for (const auto user : to.users)
        text += fmt::format("-A MESH-OUT -m owner --uid-owner {} -j RETURN\n", user);
    for (const auto port : to.outbound_ports)
        text += fmt::format("-A MESH-OUT -p tcp --dport {} -j RETURN\n", port);
    for (const auto& range : to.outbound_ranges) text += fmt::format("-A MESH-OUT -d {} -j RETURN\n", range);
    text += fmt::format("-A MESH-OUT -p tcp -j REDIRECT --to-ports {}\n", to.outbound_port);
    text += "-A PREROUTING -p tcp -j MESH-IN\n";
    for (const auto port : to.inbound_ports)
        text += fmt::format("-A MESH-IN -p tcp --dport {} -j RETURN\n", port);
    return text + fmt::format("-A MESH-IN -p tcp -j REDIRECT --to-ports {}\nCOMMIT\n", to.inbound_port);
}

Status write_redirect_rules(const std::string& rules) {
    const net::Iptables iptables;
    const auto installed = iptables.run("nat", {"-S", "MESH-IN"});
    if (installed) return {};
    return installed.error().code() == Code::NotFound ? iptables.restore(rules) : Status(installed.error());
}

}  // namespace

Status redirect_connections(const std::string& netns, const Redirect& redirect) {
    return net::run_in_netns(netns,
                             [rules = redirect_rules(redirect)] { return write_redirect_rules(rules); });
}

}  // namespace drover::agent
