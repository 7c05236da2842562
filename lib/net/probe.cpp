// SPDX-License-Identifier: Apache-2.0
#include "net/probe.h"

#include <netinet/in.h>
#include <sched.h>
#include <unistd.h>

#include <cstring>
#include <thread>

#include "base/distribution.h"
#include "base/fd.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "net/bridge.h"
#include "net/firewall.h"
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

Error with_remedy(Error error, std::string_view remedy) {
    auto message = fmt::format("{}; {}", replace_all(error.message(), "\n", " "), remedy);
    return std::move(error).with_message(std::move(message));
}

Status try_rules(const Attachment& attachment, bool v6) {
    const std::string program = v6 ? "ip6tables" : "iptables";
    for (const auto& name : {program, program + "-restore"})
        if (!find_program(name, kDefaultPath))
            return make_error(Code::NotFound, "{} is not installed ({})", name, install_hint("iptables"));
    auto installed = install_rules({v6}, {{attachment.endpoint.bridge}, {attachment}});
    if (installed) return {};
    auto error = std::move(installed).error().context("install the firewall rules");
    // Other codes mean that iptables did not run to its end.
    if (error.code() != Code::NotFound && error.code() != Code::Unknown) return error;
    return with_remedy(
        std::move(error),
        "install the kernel's iptables modules (on RHEL 10, the package kernel-modules-extra), or "
        "select the other backend with `update-alternatives --config iptables`");
}

// Moves the calling thread into a new network namespace, which also has sysctls of its own.
Status run_bridge_trial(const Bridge& bridge) {
    constexpr const char* kNeedsPrivileges =
        "run the agent as root, and start a container with `--privileged`";
    if (::unshare(CLONE_NEWNET) != 0) {
        auto error = Error::from_errno("create a network namespace");
        return error.system_errno() == EPERM ? with_remedy(std::move(error), kNeedsPrivileges) : error;
    }
    Attachment attachment{{bridge, "trial", "", {{"", kProbePort, kProbePort}}}, {}};
    Veth veth{veth_name(attachment.endpoint.id), bridge.name, bridge.hairpin,
              "/proc/thread-self/ns/net",        "",          {}};
    for (const auto& text : {bridge.subnet, bridge.subnet_ipv6}) {
        const auto subnet = Subnet::parse(text);
        if (!subnet) continue;
        const Ip ip = subnet->gateway().next();
        (ip.v6() ? attachment.addresses.ipv6 : attachment.addresses.ipv4) = ip.text();
        veth.addresses.push_back({ip, *subnet});
    }
    if (auto created = create_host_links(veth); !created) {
        const int number = created.error().system_errno();
        if (number == EOPNOTSUPP)
            return with_remedy(std::move(created).error(),
                               "load the kernel's modules with `modprobe -a bridge veth`");
        if (number == EPERM || number == EROFS)
            return with_remedy(std::move(created).error(), kNeedsPrivileges);
        return created;
    }
    for (const auto& address : veth.addresses) DROVER_CHECK(try_rules(attachment, address.ip.v6()));
    return {};
}

}  // namespace

Status try_bridge(const Bridge& bridge) {
    DROVER_CHECK(validate(bridge));
    Status status;
    // The namespace and its contents disappear with the thread.
    std::thread([&] { status = run_bridge_trial(bridge); }).join();
    return status;
}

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
