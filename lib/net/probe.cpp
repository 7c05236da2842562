// SPDX-License-Identifier: Apache-2.0
#include "net/probe.h"

#include <netinet/in.h>
#include <unistd.h>

#include <cstring>

#include "base/fd.h"
#include "net/bridge.h"
#include "net/host_state.h"
#include "net/links.h"
#include "net/netns.h"
#include "net/sysctls.h"

namespace drover::net {
namespace {

constexpr const char* kPeerSubnet = "198.19.255.252/30";  // from the range that is reserved for network tests
constexpr uint16_t kProbePort = 9;

struct Probe {
    std::string id, task_netns, peer_netns, peer_bridge;
};

Result<UniqueFd> probe_socket(const std::string& netns) {
    UniqueFd fd;
    DROVER_CHECK(run_in_netns(netns, [&]() -> Status {
        fd = UniqueFd(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
        return fd ? Status() : Error::from_errno("socket");
    }));
    return fd;
}

Status try_connection(const std::string& from_netns, const Ip& to, const std::string& to_netns) {
    DROVER_TRY(const auto server, probe_socket(to_netns));
    DROVER_TRY(const auto client, probe_socket(from_netns));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(kProbePort);
    const auto* generic = reinterpret_cast<const sockaddr*>(&address);
    if (::bind(server.get(), generic, sizeof address) != 0 || ::listen(server.get(), 1) != 0)
        return Error::from_errno("listen");
    std::memcpy(&address.sin_addr, to.bytes.data(), sizeof address.sin_addr);
    const timeval timeout{5, 0};
    ::setsockopt(client.get(), SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    if (::connect(client.get(), generic, sizeof address) == 0) return {};
    return Error(Code::Unavailable, std::strerror(errno == EINPROGRESS ? ETIMEDOUT : errno));
}

// Attaching with other settings would remove the gateway address of whoever uses the bridge.
Result<Bridge> settings_in_use(const Bridge& wanted) {
    DROVER_TRY(const auto state, HostState::lock());
    const auto known = state.bridges();
    for (const auto& bridge : known)
        if (bridge.name == wanted.name && bridge.subnet == wanted.subnet) return bridge;
    if (known.empty() && !HostState::has_attachments()) DROVER_CHECK(state.remove_directory());
    return Error(Code::AlreadyExists, "another program or configuration has created this bridge");
}

Result<ProbeResult> run_probe(const Probe& probe, const Bridge& bridge) {
    const auto subnet = Subnet::parse(kPeerSubnet).value_or(Subnet());
    const Ip host = subnet.gateway(), peer = host.next();
    DROVER_CHECK(make_netns(probe.task_netns));
    DROVER_CHECK(make_netns(probe.peer_netns));
    DROVER_CHECK(attach({bridge, probe.id, "", {{host.text(), kProbePort, kProbePort}}}, probe.task_netns));
    DROVER_CHECK(create_veth(
        {veth_name(probe.peer_bridge), probe.peer_bridge, false, probe.peer_netns, "", {{peer, subnet}}}));
    return ProbeResult{try_connection(probe.task_netns, peer, probe.peer_netns),
                       try_connection(probe.peer_netns, host, probe.task_netns)};
}

}  // namespace

Result<ProbeResult> probe_bridge(Bridge bridge, const std::string& dir) {
    const Probe probe{fmt::format("probe-{}", ::getpid()), dir + "/task-netns", dir + "/peer-netns",
                      fmt::format("probe{}", ::getpid())};
    const bool existed = link_exists(bridge.name);
    const bool forwarded = get_sysctl("ipv4/ip_forward").value_or("1") == "1";
    bridge.subnet_ipv6.clear();  // the probe uses IPv4, and must not turn IPv6 forwarding on
    if (existed) {
        DROVER_TRY(bridge, settings_in_use(bridge));
    }
    auto result = run_probe(probe, bridge);
    const Status removed[] = {delete_link(veth_name(probe.peer_bridge)),
                              delete_link(probe.peer_bridge),
                              detach(probe.id),
                              remove_netns(probe.task_netns),
                              remove_netns(probe.peer_netns),
                              existed ? Status() : remove_idle_bridge(bridge.name)};
    if (!forwarded && !link_exists(bridge.name) && !HostState::has_attachments())
        DROVER_CHECK(set_sysctl("ipv4/ip_forward", "0"));
    if (!result) return result;
    for (const auto& status : removed) DROVER_CHECK(status);
    return result;
}

}  // namespace drover::net
