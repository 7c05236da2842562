// SPDX-License-Identifier: Apache-2.0
#include "net/bridge.h"

#include <net/if.h>
#include <netinet/ether.h>

#include <algorithm>
#include <cctype>
#include <thread>

#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/admin_chain.h"
#include "net/conntrack.h"
#include "net/firewall.h"
#include "net/firewalld.h"
#include "net/leases.h"
#include "net/links.h"
#include "net/sysctls.h"
#include "net/tenants.h"

namespace drover::net {
namespace {

Result<std::string> parse_mac(const std::string& text) {
    if (text.empty()) return text;
    ether_addr mac{};
    const bool parsed = text.size() == 17 && text == valid_utf8(text) &&
                        ::ether_aton_r(replace_all(text, "-", ":").c_str(), &mac) != nullptr;
    std::string bytes(std::begin(mac.ether_addr_octet), std::end(mac.ether_addr_octet));
    if (!parsed || (bytes[0] & 1) != 0 || bytes == std::string(ETH_ALEN, '\0'))
        return make_error(Code::InvalidArgument,
                          "mac_address: expected a unicast address such as 02:42:ac:11:00:02, found {:?}",
                          text);
    if (bytes.starts_with(kMacPrefix))
        return make_error(Code::InvalidArgument,
                          "mac_address: {} has the prefix that is reserved for generated addresses", text);
    return bytes;
}

// A duplicate would divert the other endpoint's traffic.
Status check_mac_free(const Ruleset& live, const Endpoint& endpoint) {
    const auto mac = parse_mac(endpoint.mac_address).value_or("");
    for (const auto& [other, addresses] : live.attachments)
        if (other.bridge.name == endpoint.bridge.name && parse_mac(other.mac_address).value_or("") == mac)
            return make_error(Code::AlreadyExists, "mac_address: {} is in use by {}", endpoint.mac_address,
                              addresses.ipv4);
    return {};
}

// Spells the host address as iptables prints it.
Status normalize(PortMapping& port) {
    for (const int number : {port.host_port, port.container_port})
        if (number < 1 || number > UINT16_MAX)
            return make_error(Code::InvalidArgument, "expected a port from 1 to 65535, found {}", number);
    if (is_wildcard(port.host_ip)) {
        port.host_ip.clear();
        return {};
    }
    const auto ip = Ip::parse(port.host_ip);
    if (!ip)
        return make_error(Code::InvalidArgument, "port {}: expected an IP address, found {:?}",
                          port.host_port, port.host_ip);
    port.host_ip = ip->text();
    return {};
}

// Returns one entry for each IP version that the bridges use.
std::vector<Iptables> firewalls(const HostState& state, const std::vector<Bridge>& bridges) {
    std::vector<Iptables> out = {{false, state.lock_fd()}};
    if (std::ranges::any_of(bridges, [](const Bridge& bridge) { return !bridge.subnet_ipv6.empty(); }))
        out.push_back({true, state.lock_fd()});
    return out;
}

// A veth pair disappears with its namespace, even if its owner never calls detach().
bool is_live(const Attachment& attachment) {
    return link_exists(veth_name(attachment.endpoint.id));
}

// Idle bridges keep their rules, so that their next endpoint is cheap.
Result<Ruleset> live_ruleset(const HostState& state) {
    Ruleset out;
    DROVER_TRY(out.attachments, state.attachments());
    std::erase_if(out.attachments, [](const Attachment& attachment) { return !is_live(attachment); });
    for (const auto& [endpoint, addresses] : out.attachments)
        if (std::ranges::count(out.bridges, endpoint.bridge) == 0) out.bridges.push_back(endpoint.bridge);
    for (const auto& bridge : state.bridges())
        if (std::ranges::count(out.bridges, bridge.name, &Bridge::name) == 0 && link_exists(bridge.name))
            out.bridges.push_back(bridge);
    return out;
}

// Not fatal: the kernel may lack conntrack's netlink interface, and new flows are unaffected.
void reset_flows(const std::vector<PortMapping>& ports, bool v6, const std::string& source = "") {
    if (const auto done = forget_udp_flows(ports, source, v6); !done)
        log::warn("network", "existing UDP flows keep their old destination",
                  {{"error", done.error().message()}});
}

Status reconcile(const HostState& state, const Iptables& iptables, const Ruleset& ruleset) {
    // In this order, the flush that causes a rebuild cannot come after the operator's chain was checked.
    const bool intact = rules_match(iptables, ruleset);
    DROVER_CHECK(preserve_admin_chain(state, iptables, ruleset.bridges));
    if (intact) return {};
    DROVER_CHECK(replace_rules(iptables, ruleset));
    std::vector<PortMapping> ports;
    for (const auto& [endpoint, addresses] : ruleset.attachments)
        ports.insert(ports.end(), endpoint.ports.begin(), endpoint.ports.end());
    reset_flows(ports, iptables.v6);
    log::info("network", "rebuilt the bridge firewall rules", {{"family", iptables.v6 ? "IPv6" : "IPv4"}});
    return {};
}

bool needs_loopback_nat(const Endpoint& endpoint) {
    return !endpoint.bridge.resolver.empty() ||
           std::ranges::any_of(endpoint.ports, [](const PortMapping& port) {
               return port.host_ip.empty() || port.host_ip.starts_with("127.");
           });
}

// Otherwise the host would have a link-local address on a tenant's bridge.
Status disable_tenant_ipv6(const Bridge& bridge) {
    const auto setting = "ipv6/conf/" + bridge.name + "/disable_ipv6";
    return !bridge.tenant.empty() && get_sysctl(setting) ? set_sysctl(setting, "1") : Status();
}

// Restores the links and sysctls that the bridge's endpoints need. An idle bridge needs none.
Status restore_bridge(const Bridge& bridge, const std::vector<Attachment>& attachments) {
    std::vector<std::string> veths;
    bool loopback_nat = false;
    for (const auto& [endpoint, addresses] : attachments) {
        if (endpoint.bridge != bridge) continue;
        veths.push_back(veth_name(endpoint.id));
        loopback_nat = loopback_nat || needs_loopback_nat(endpoint);
    }
    if (veths.empty()) return {};
    DROVER_TRY(const auto changed, repair_links(bridge, veths));
    if (!changed.empty())
        log::warn("network", "repaired links that another program had changed",
                  {{"bridge", bridge.name}, {"links", join(changed, " ")}});
    DROVER_CHECK(disable_tenant_ipv6(bridge));
    return loopback_nat ? enable_loopback_nat(bridge.name) : Status();
}

// Not fatal, since published ports work without it.
void join_firewalld(const std::string& bridge) {
    if (const auto added = add_to_firewalld(bridge); !added)
        log::warn("network", "firewalld blocks the bridge's outbound traffic; run `drover doctor`",
                  {{"bridge", bridge}, {"error", added.error().message()}});
}

Status reconcile_all(const HostState& state) {
    DROVER_TRY(const auto ruleset, live_ruleset(state));
    Status status;
    for (const auto& iptables : firewalls(state, ruleset.bridges)) {
        auto reconciled = reconcile(state, iptables, ruleset);
        if (reconciled) continue;
        // After any other error, the rules that make forwarding safe may be missing.
        if (!ports_withheld(reconciled)) return reconciled;
        if (status) status = std::move(reconciled);
    }
    if (!ruleset.attachments.empty() && get_sysctl("ipv4/ip_forward").value_or("") == "0")
        log::info("network", "turning IP forwarding back on");
    for (const auto& bridge : ruleset.bridges) {
        auto restored =
            restore_bridge(bridge, ruleset.attachments).context("repair the bridge " + bridge.name);
        if (status) status = std::move(restored);
        join_firewalld(bridge.name);
    }
    DROVER_CHECK(state.set_bridges(ruleset.bridges));
    return status;
}

// When the configured subnet changes, removes the routes to earlier ones that no endpoint uses.
Status drop_unused_subnets(const HostState& state, const Bridge& bridge) {
    DROVER_TRY(const auto attachments, state.attachments());
    std::vector<Subnet> used;
    for (const auto& [endpoint, addresses] : attachments)
        if (const auto subnet = Subnet::parse(endpoint.bridge.subnet)) used.push_back(*subnet);
    return remove_other_gateways(bridge.name, used);
}

Status publish(const HostState& state, const Attachment& attachment, bool known_bridge) {
    const auto& endpoint = attachment.endpoint;
    const auto versions = firewalls(state, {endpoint.bridge});
    // Rules of a dead endpoint, or rules restored from an earlier boot, would shadow the new ones.
    DROVER_TRY(const auto publishers, state.publishers(endpoint.ports));
    bool added = known_bridge && std::ranges::all_of(publishers, is_live);
    for (const auto& iptables : versions) added = added && add_rules(iptables, attachment);
    if (added)
        join_firewalld(endpoint.bridge.name);
    else
        DROVER_CHECK(reconcile_all(state));
    if (needs_loopback_nat(endpoint)) DROVER_CHECK(enable_loopback_nat(endpoint.bridge.name));
    for (const auto& iptables : versions) reset_flows(endpoint.ports, iptables.v6);
    return {};
}

// Removes the endpoint's rules when they are unknown or not as recorded.
Status purge_rules(const HostState& state, const Iptables& iptables, const std::string& id) {
    DROVER_TRY(const bool installed, has_rules(iptables));
    if (!installed) return {};
    DROVER_TRY(auto ruleset, live_ruleset(state));
    std::erase_if(ruleset.attachments, [&](const Attachment& other) { return other.endpoint.id == id; });
    const auto reconciled = reconcile(state, iptables, ruleset);
    return ports_withheld(reconciled) ? Status() : reconciled;
}

Result<std::optional<Attachment>> unpublish(const std::string& id) {
    DROVER_TRY(const auto state, HostState::lock());
    auto attachment = state.find(id);
    if (attachment) {
        for (const auto& iptables : firewalls(state, {attachment->endpoint.bridge})) {
            if (!remove_rules(iptables, *attachment)) DROVER_CHECK(purge_rules(state, iptables, id));
            const auto& addresses = attachment->addresses;
            reset_flows(attachment->endpoint.ports, iptables.v6,
                        iptables.v6 ? addresses.ipv6 : addresses.ipv4);
        }
    } else {
        // A host that saves its firewall restores the rules after a reboot.
        DROVER_CHECK(purge_rules(state, {false, state.lock_fd()}, id));
        // ip6tables need not work on a host that does not use it.
        const Iptables ipv6{true, state.lock_fd()};
        if (has_rules(ipv6).value_or(false)) DROVER_CHECK(purge_rules(state, ipv6, id));
    }
    DROVER_CHECK(state.remove(id));
    return attachment;
}

}  // namespace

Status validate(const Bridge& bridge) {
    const auto& name = bridge.name;
    const auto allowed = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.';
    };
    if (name.empty() || name.size() >= IFNAMSIZ || !std::ranges::all_of(name, allowed))
        return make_error(Code::InvalidArgument,
                          "bridge name: expected 1 to 15 letters, digits, '-', '_' or '.', found {:?}", name);
    if (const auto subnet = Subnet::parse(bridge.subnet); !subnet || subnet->network.v6())
        return make_error(Code::InvalidArgument,
                          "bridge subnet: expected an IPv4 CIDR block of at least 4 addresses, found {:?}",
                          bridge.subnet);
    if (bridge.subnet_ipv6.empty()) return {};
    if (const auto subnet = Subnet::parse(bridge.subnet_ipv6); !subnet || !subnet->network.v6())
        return make_error(Code::InvalidArgument,
                          "bridge subnet: expected an IPv6 CIDR block of at least 4 addresses, found {:?}",
                          bridge.subnet_ipv6);
    return {};
}

Result<Addresses> attach(const Endpoint& endpoint, const std::string& netns) {
    Attachment attachment{endpoint, {}};
    auto& bridge = attachment.endpoint.bridge;
    DROVER_CHECK(validate(bridge));
    if (endpoint.id.empty() || endpoint.id != valid_utf8(endpoint.id))
        return make_error(Code::InvalidArgument, "expected an endpoint ID in UTF-8, found {:?}", endpoint.id);
    for (auto& port : attachment.endpoint.ports) DROVER_CHECK(normalize(port));
    DROVER_TRY(const auto mac, parse_mac(endpoint.mac_address));
    Veth veth{veth_name(endpoint.id), bridge.name, bridge.hairpin, netns, mac, {}};
    veth.mtu = endpoint.mtu > 0 ? static_cast<uint32_t>(endpoint.mtu) : uplink_mtu();
    if (constexpr uint32_t kIpv6MtuMin = 1280; !bridge.subnet_ipv6.empty() && veth.mtu < kIpv6MtuMin)
        return make_error(Code::InvalidArgument, "IPv6 needs an MTU of at least {}, found {}", kIpv6MtuMin,
                          veth.mtu);

    DROVER_TRY(const auto state, HostState::lock());
    if (!bridge.tenant.empty()) {
        DROVER_TRY(const auto others, state.attachments());
        DROVER_TRY(bridge, assign_tenant_bridge(bridge, others));
        veth.bridge = bridge.name;
    }
    if (!mac.empty()) {
        DROVER_TRY(const auto live, live_ruleset(state));
        DROVER_CHECK(check_mac_free(live, endpoint));
    }
    for (const auto& text : {bridge.subnet, bridge.subnet_ipv6}) {
        const auto subnet = Subnet::parse(text);
        if (!subnet) continue;
        DROVER_TRY(const auto ip, lease_address(*subnet, endpoint.id));
        (ip.v6() ? attachment.addresses.ipv6 : attachment.addresses.ipv4) = ip.text();
        veth.addresses.push_back({ip, *subnet});
    }
    DROVER_CHECK(state.add(attachment));
    const bool known_bridge = std::ranges::count(state.bridges(), bridge) != 0;
    if (!known_bridge) DROVER_CHECK(drop_unused_subnets(state, bridge));
    DROVER_CHECK(create_veth(veth));
    DROVER_CHECK(disable_tenant_ipv6(bridge));
    DROVER_CHECK(publish(state, attachment, known_bridge));
    return attachment.addresses;
}

Status detach(const std::string& id) {
    DROVER_TRY(const auto attachment, unpublish(id));
    DROVER_CHECK(delete_link(veth_name(id)));  // without the lock, because the kernel waits for RCU
    return release_addresses(id, attachment ? &attachment->addresses : nullptr);
}

Status repair_firewall() {
    if (::geteuid() != 0 || (!HostState::has_attachments() && !HostState::has_admin_rules())) return {};
    DROVER_TRY(const auto state, HostState::lock());
    return reconcile_all(state);
}

Status remove_idle_bridge(const std::string& name) {
    DROVER_TRY(const auto state, HostState::lock());
    if (link_exists(name)) {
        DROVER_TRY(const bool in_use, has_ports(name));
        if (in_use) return {};
        DROVER_CHECK(delete_link(name));
    }
    remove_from_firewalld(name);
    DROVER_TRY(const auto ruleset, live_ruleset(state));
    for (const bool v6 : {false, true}) {
        const Iptables iptables{v6, state.lock_fd()};
        if (!has_rules(iptables).value_or(false)) continue;
        if (ruleset.bridges.empty()) {
            DROVER_CHECK(delete_rules(iptables));
            continue;
        }
        auto preserved = preserve_admin_chain(state, iptables, ruleset.bridges);
        if (ports_withheld(preserved)) continue;
        if (!preserved) return preserved;
        DROVER_CHECK(replace_rules(iptables, ruleset));
    }
    if (!ruleset.bridges.empty()) return state.set_bridges(ruleset.bridges);
    DROVER_CHECK(remove_lease_directory());
    return state.remove_directory();
}

Status remove_dead_networks() {
    std::vector<Attachment> attachments;
    std::set<std::string> bridges;
    {
        DROVER_TRY(const auto state, HostState::lock());
        DROVER_TRY(attachments, state.attachments());
        for (const auto& bridge : state.bridges()) bridges.insert(bridge.name);
        if (attachments.empty() && bridges.empty()) return state.remove_directory();
    }
    // The kernel deletes a namespace's links some time after its last user has gone.
    for (const int64_t deadline = mono_now() + 10 * kSecond;
         std::ranges::any_of(attachments, is_live) && mono_now() < deadline;)
        std::this_thread::sleep_for(std::chrono::milliseconds(50));
    Status status;
    for (const auto& attachment : attachments) {
        bridges.insert(attachment.endpoint.bridge.name);
        if (is_live(attachment)) continue;
        if (auto detached = detach(attachment.endpoint.id); !detached) status = std::move(detached);
    }
    for (const auto& name : bridges) DROVER_CHECK(remove_idle_bridge(name));
    return status;
}

}  // namespace drover::net
