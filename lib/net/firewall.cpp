// SPDX-License-Identifier: Apache-2.0
#include "net/firewall.h"

#include <algorithm>
#include <cctype>
#include <map>

#include "base/host_port.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::net {
namespace {

// To delete a rule, iptables reads its whole chain. Spreading ports over several chains keeps that cheap.
constexpr int kPortChains = 16;
constexpr std::string_view kPortChainPrefix = "DROVER-PORTS-";

struct Rule {
    std::string table, chain, text;
};
using Rules = std::vector<Rule>;

// Input for iptables-restore.
class Script {
 public:
    void line(const std::string& table, const std::string& text) { tables_[table] += text + "\n"; }
    void add(std::string_view command, const Rules& rules) {
        for (const auto& rule : rules)
            line(rule.table, fmt::format("{} {} {}", command, rule.chain, rule.text));
    }
    void reset_chain(const std::string& table, const std::string& chain) {
        line(table, ":" + chain + " - [0:0]");
    }
    // `nat` sorts last, so ports are published only after the other tables have succeeded.
    std::string text() const {
        std::string out;
        for (const auto& [table, lines] : tables_) out += fmt::format("*{}\n{}COMMIT\n", table, lines);
        return out;
    }

 private:
    std::map<std::string, std::string> tables_;
};

std::string port_chain(int port) {
    return fmt::format("{}{}", kPortChainPrefix, port % kPortChains);
}

// The built-in chains that DNS forwarding needs, by table. Hosts that do not need it get no rules there.
constexpr std::pair<const char*, const char*> kDnsHooks[] = {
    {"filter", "INPUT"}, {"nat", "INPUT"}, {"nat", "PREROUTING"}};

std::string dns_chain(const std::string& hook) {
    return "DROVER-DNS-" + hook;
}

Rule port_chain_jump(int port) {
    return {"nat", "DROVER-PORTS", "-j " + port_chain(port)};
}

// The optional parts of the firewall.
struct Features {
    bool dns = true;
    bool tenants = true;
};

bool is_tenant_bridge(const Bridge& bridge) {
    return bridge.name.starts_with(kTenantBridgePrefix);
}

Features features_of(const std::vector<Bridge>& bridges) {
    return {std::ranges::any_of(bridges, [](const Bridge& bridge) { return !bridge.resolver.empty(); }),
            std::ranges::any_of(bridges, is_tenant_bridge)};
}

// The jumps from built-in chains. Only the host itself may reach ports published on loopback, and IPv6 cannot
// forward from ::1 at all.
Rules hook_rules(bool v6, Features features) {
    const std::string ports = "-m addrtype --dst-type LOCAL -j DROVER-PORTS";
    const std::string except_loopback = (v6 ? "! -d ::1/128 " : "! -d 127.0.0.0/8 ") + ports;
    Rules out = {{"filter", "FORWARD", "-j DROVER-FORWARD"},
                 {"nat", "PREROUTING", except_loopback},
                 {"nat", "OUTPUT", v6 ? except_loopback : ports},
                 {"nat", "POSTROUTING", "-j DROVER-MASQUERADE"}};
    if (!v6) out.push_back({"mangle", "PREROUTING", "-j DROVER-LOOPBACK"});
    if (!v6 && features.tenants) out.push_back({"mangle", "FORWARD", "-j DROVER-ISOLATION"});
    if (!v6 && features.dns)
        for (const auto& [table, chain] : kDnsHooks) out.push_back({table, chain, "-j " + dns_chain(chain)});
    return out;
}

// Between a tenant's bridge and other containers, only published ports are reachable. These rules are in the
// mangle table, so that no ACCEPT of Docker's or of the operator's comes first.
Rules tenant_rules(const std::vector<Bridge>& bridges) {
    if (!features_of(bridges).tenants) return {};
    Rules out;
    const auto forward = [&](std::string text) {
        out.push_back({"mangle", "DROVER-ISOLATION", std::move(text)});
    };
    const auto tenants = fmt::format("{}+", kTenantBridgePrefix);
    forward("-m conntrack --ctstate RELATED,ESTABLISHED,DNAT -j RETURN");
    std::set<std::string> shared = {"docker0", "nomad"};
    for (const auto& bridge : bridges)
        if (is_tenant_bridge(bridge))
            forward(fmt::format("-i {0} -o {0} -j RETURN", bridge.name));
        else
            shared.insert(bridge.name);
    forward(fmt::format("-o {} -j DROP", tenants));
    for (const auto& name : shared) forward(fmt::format("-i {} -o {} -j DROP", tenants, name));
    // Clouds serve credentials on link-local addresses, and DNS too.
    for (const char* rule : {"-p udp --dport 53 -j RETURN", "-p tcp --dport 53 -j RETURN", "-j DROP"})
        out.push_back(
            {"mangle", "DROVER-LOOPBACK", fmt::format("-d 169.254.0.0/16 -i {} {}", tenants, rule)});
    return out;
}

// Makes queries to kResolverAddress arrive at the host's resolver as if they came from the host, since
// resolvers on loopback refuse other clients.
Rules dns_rules(const Bridge& bridge) {
    Rules out;
    if (bridge.resolver.empty()) return out;
    for (const char* protocol : {"udp", "tcp"}) {
        const auto query = fmt::format("-i {} -p {} --dport 53", bridge.name, protocol);
        const auto forwarded = fmt::format("{} -m conntrack --ctorigdst {}", query, kResolverAddress);
        out.push_back(
            {"nat", dns_chain("PREROUTING"),
             fmt::format("-d {} {} -j DNAT --to-destination {}", kResolverAddress, query, bridge.resolver)});
        out.push_back({"filter", dns_chain("INPUT"), forwarded + " -j ACCEPT"});
        out.push_back({"nat", dns_chain("INPUT"), forwarded + " -j SNAT --to-source 127.0.0.1"});
    }
    return out;
}

struct Chain {
    std::string table, name;
};

std::vector<Chain> own_chains(bool v6, Features features) {
    std::vector<Chain> out{
        {"filter", "DROVER-FORWARD"}, {"nat", "DROVER-MASQUERADE"}, {"nat", "DROVER-PORTS"}};
    for (int i = 0; i < kPortChains; ++i) out.push_back({"nat", port_chain(i)});
    if (!v6) out.push_back({"mangle", "DROVER-LOOPBACK"});
    if (!v6 && features.tenants) out.push_back({"mangle", "DROVER-ISOLATION"});
    if (!v6 && features.dns)
        for (const auto& [table, chain] : kDnsHooks) out.push_back({table, dns_chain(chain)});
    return out;
}

Rules admin_chain_rules() {
    return {{"filter", "DROVER-FORWARD", fmt::format("-j {}", kAdminChain)},
            {"filter", "DROVER-FORWARD", kAdminMarker}};
}

Rules bridge_rules(const std::vector<Bridge>& bridges, bool v6) {
    Rules out;
    Rules drops;  // after all ACCEPT rules, so that endpoints of different bridges reach each other
    for (const auto& bridge : bridges) {
        const auto& name = bridge.name;
        const auto& subnet = v6 ? bridge.subnet_ipv6 : bridge.subnet;
        if (subnet.empty()) continue;
        const auto accept = [&](const std::string& match) {
            out.push_back({"filter", "DROVER-FORWARD", match + " -j ACCEPT"});
        };
        const auto masquerade = [&](const std::string& match) {
            out.push_back({"nat", "DROVER-MASQUERADE", match + " -j MASQUERADE"});
        };
        const auto inbound = fmt::format("-d {} -o {}", subnet, name);
        accept(fmt::format("-s {} -i {}", subnet, name));
        accept(bridge.routable ? inbound : inbound + " -m conntrack --ctstate RELATED,ESTABLISHED,DNAT");
        if (!bridge.routable) drops.push_back({"filter", "DROVER-FORWARD", inbound + " -j DROP"});
        masquerade(fmt::format("-s {} ! -o {}", subnet, name));
        // When an endpoint connects to a published port, the replies must return through the host.
        masquerade(fmt::format("-s {} -o {} -m conntrack --ctstate DNAT", subnet, name));
        if (v6) continue;
        masquerade("-s 127.0.0.0/8 -o " + name);
        std::ranges::copy(dns_rules(bridge), std::back_inserter(out));
        // route_localnet would let endpoints reach the host's loopback services. Replies to masqueraded
        // connections pass, because this chain runs before NAT restores their address.
        for (const char* side : {"-s", "-d"})
            out.push_back(
                {"mangle", "DROVER-LOOPBACK", fmt::format("{} 127.0.0.0/8 -i {} -j DROP", side, name)});
    }
    out.insert(out.end(), drops.begin(), drops.end());
    if (!v6) std::ranges::copy(tenant_rules(bridges), std::back_inserter(out));
    return out;
}

// IDs contain task names, which must not be able to inject options.
std::string rule_comment(const std::string& id) {
    std::string out = "id/" + id.substr(0, 128);
    std::ranges::replace_if(
        out, [](unsigned char c) { return std::isalnum(c) == 0 && c != '-' && c != '/'; }, '_');
    return out;
}

Rules port_rules(const Attachment& attachment, bool v6) {
    Rules out;
    const auto& address = v6 ? attachment.addresses.ipv6 : attachment.addresses.ipv4;
    if (address.empty()) return out;
    for (const auto& port : attachment.endpoint.ports) {
        if (!port.host_ip.empty() && (port.host_ip.find(':') != std::string::npos) != v6) continue;
        for (const char* protocol : {"tcp", "udp"})
            out.push_back(
                {"nat", port_chain(port.host_port),
                 fmt::format("{}-p {} --dport {} -m comment --comment {} -j DNAT --to-destination {}",
                             port.host_ip.empty() ? "" : "-d " + port.host_ip + " ", protocol, port.host_port,
                             rule_comment(attachment.endpoint.id),
                             join_host_port(address, port.container_port))});
    }
    return out;
}

Rules shared_rules(const Ruleset& ruleset, bool v6) {
    Rules out = ruleset.calls_admin_chain ? admin_chain_rules() : Rules();
    std::ranges::copy(bridge_rules(ruleset.bridges, v6), std::back_inserter(out));
    for (int i = 0; i < kPortChains; ++i) out.push_back(port_chain_jump(i));
    return out;
}

void fill_own_chains(Script& script, const Ruleset& ruleset, bool v6) {
    for (const auto& chain : own_chains(v6, features_of(ruleset.bridges)))
        script.reset_chain(chain.table, chain.name);
    script.add("-A", shared_rules(ruleset, v6));
    for (const auto& attachment : ruleset.attachments) script.add("-A", port_rules(attachment, v6));
}

// Inserts filter rules first, ahead of a firewall's final REJECT. If CNI's jump exists, ours goes next to it,
// so that rules which the operator has put ahead of it still apply. NAT rules go last, as CNI's do.
std::string hook_command(const Iptables& iptables, const Rule& hook) {
    if (hook.table == "nat") return fmt::format("-A {} {}", hook.chain, hook.text);
    // Line 0 is the chain's policy, so line numbers equal rule numbers.
    const auto lines = split(iptables.run(hook.table, {"-S", hook.chain}).value_or(""), '\n');
    const auto cni =
        std::ranges::find_if(lines, [](const auto& line) { return line.ends_with("-j CNI-FORWARD"); });
    return fmt::format("-I {} {} {}", hook.chain, cni == lines.end() ? 1 : cni - lines.begin() + 1,
                       hook.text);
}

Result<bool> exists(const Result<std::string>& query) {
    if (!query && query.error().code() != Code::NotFound) return query.error();
    return query.has_value();
}

std::vector<DnatRule> published_ports(std::string_view listing) {
    auto rules = parse_dnat_rules(listing);
    std::erase_if(rules, [](const DnatRule& rule) { return !rule.chain.starts_with(kPortChainPrefix); });
    std::sort(rules.begin(), rules.end());
    return rules;
}

}  // namespace

Status add_rules(const Iptables& iptables, const Attachment& attachment) {
    Script script;
    script.add("-C", hook_rules(iptables.v6, features_of({attachment.endpoint.bridge})));
    script.add("-C", admin_chain_rules());
    script.add("-C", bridge_rules({attachment.endpoint.bridge}, iptables.v6));
    for (const auto& port : attachment.endpoint.ports) script.add("-C", {port_chain_jump(port.host_port)});
    script.add("-A", port_rules(attachment, iptables.v6));
    return iptables.restore(script.text());
}

Status remove_rules(const Iptables& iptables, const Attachment& attachment) {
    Script script;
    script.add("-D", port_rules(attachment, iptables.v6));
    return iptables.restore(script.text());
}

Result<bool> has_rules(const Iptables& iptables) {
    return exists(iptables.run("nat", {"-S", "DROVER-PORTS"}));
}

bool rules_match(const Iptables& iptables, const Ruleset& ruleset) {
    Script checks, ports;
    checks.add("-C", hook_rules(iptables.v6, features_of(ruleset.bridges)));
    checks.add("-C", shared_rules(ruleset, iptables.v6));
    if (!iptables.restore(checks.text())) return false;
    for (const auto& attachment : ruleset.attachments) ports.add("-A", port_rules(attachment, iptables.v6));
    auto listing = iptables.run("nat", {"-S"}).value_or("");
    // The table is too large to read at once, or has native nftables rules that iptables cannot print.
    if (listing.size() >= kCommandOutputMax || listing.find(kPortChainPrefix) == std::string::npos) {
        listing.clear();
        for (int i = 0; i < kPortChains; ++i)
            listing += iptables.run("nat", {"-S", port_chain(i)}).value_or("");
    }
    return published_ports(listing) == published_ports(ports.text());
}

Status replace_rules(const Iptables& iptables, const Ruleset& ruleset) {
    Script script;
    fill_own_chains(script, ruleset, iptables.v6);
    DROVER_CHECK(iptables.restore(script.text()));
    Script hooks;
    for (const auto& hook : hook_rules(iptables.v6, features_of(ruleset.bridges))) {
        const auto check = split(fmt::format("-C {} {}", hook.chain, hook.text), ' ');
        DROVER_TRY(const bool present, exists(iptables.run(hook.table, check)));
        if (!present) hooks.line(hook.table, hook_command(iptables, hook));
    }
    return iptables.restore(hooks.text());
}

Status install_rules(const Iptables& iptables, const Ruleset& ruleset) {
    Script script;
    script.reset_chain("filter", kAdminChain);
    fill_own_chains(script, ruleset, iptables.v6);
    script.add("-A", hook_rules(iptables.v6, features_of(ruleset.bridges)));
    return iptables.restore(script.text());
}

Status delete_rules(const Iptables& iptables) {
    for (const auto& hook : hook_rules(iptables.v6, {}))  // each fails if the jump is missing
        static_cast<void>(
            iptables.run(hook.table, split(fmt::format("-D {} {}", hook.chain, hook.text), ' ')));
    const auto chains = own_chains(iptables.v6, {});
    Script script;
    for (const auto& chain : chains) script.reset_chain(chain.table, chain.name);
    for (const auto& chain : chains) script.line(chain.table, "-X " + chain.name);
    DROVER_CHECK(iptables.restore(script.text()));
    static_cast<void>(iptables.run("filter", {"-X", kAdminChain}));
    return {};
}

}  // namespace drover::net
