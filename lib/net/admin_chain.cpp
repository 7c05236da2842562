// SPDX-License-Identifier: Apache-2.0
#include "net/admin_chain.h"

#include "base/log.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::net {
namespace {

// Stands in for rules that iptables cannot list, such as native nftables rules, to detect their loss.
constexpr const char* kUnlistedRules = "unlisted";

// Fails if the chain exists, and changes nothing.
Status check_chain_creatable(const Iptables& iptables, std::string_view chain) {
    return iptables.restore(fmt::format("*filter\n-N {0}\n-X {0}\nCOMMIT\n", chain));
}

// Returns the rules as input for iptables-restore, or nothing if the chain is missing.
Result<std::optional<std::string>> list_admin_rules(const Iptables& iptables) {
    using Listing = std::optional<std::string>;
    const auto listing = iptables.run("filter", {"-S", kAdminChain});
    if (listing) {
        if (listing->size() >= kCommandOutputMax) return Listing(kUnlistedRules);
        std::string rules;
        for (const auto& line : split(*listing, '\n'))
            if (line.starts_with("-A ")) rules.append(line).push_back('\n');
        return Listing(std::move(rules));
    }
    if (listing.error().code() != Code::NotFound) return listing.error();
    // iptables fails in the same way for a missing chain and for one that it cannot list.
    const auto missing = check_chain_creatable(iptables, kAdminChain);
    if (missing) return Listing();
    if (missing.error().code() != Code::NotFound) return missing.error();
    DROVER_CHECK(check_chain_creatable(iptables, "DROVER-UNUSED"));  // rules out that iptables is broken
    return Listing(kUnlistedRules);
}

// A flush also empties the operator's other chains. A jump to one would succeed, and filter nothing.
Status check_jump_targets(const Iptables& iptables, const std::string& rules) {
    std::set<std::string> targets;
    for (const auto& rule : split(rules, '\n')) {
        const auto words = split(rule, ' ');
        if (words.size() < 2) continue;
        if (const auto& option = words[words.size() - 2]; option == "-j" || option == "-g")
            targets.insert(words.back());
    }
    for (const auto& target : targets)
        if (iptables.run("filter", {"-S", target}).value_or("") == fmt::format("-N {}\n", target))
            return make_error(Code::NotFound, "they jump to the chain {}, which is empty", target);
    return {};
}

Status restore_admin_rules(const Iptables& iptables, const std::string& rules, bool chain_exists) {
    if (rules == kUnlistedRules) return Error(Code::NotFound, "iptables could not list them");
    DROVER_CHECK(check_jump_targets(iptables, rules));
    const auto create = chain_exists ? std::string() : fmt::format("-N {}\n", kAdminChain);
    return iptables.restore(fmt::format("*filter\n{}{}COMMIT\n", create, rules));
}

// Runs an iptables command, such as -C, on the marker rule.
Result<std::string> run_on_marker(const Iptables& iptables, std::string_view command) {
    return iptables.run("filter", split(fmt::format("{} DROVER-FORWARD {}", command, kAdminMarker), ' '));
}

// Leaves the marker and no kAdminChain, so that the operator's new chain is accepted even if it is empty.
Status withhold_ports(const Iptables& iptables, const std::vector<Bridge>& bridges, bool chain_exists) {
    Ruleset closed{.bridges = bridges, .attachments = {}, .calls_admin_chain = false};
    for (auto& bridge : closed.bridges) bridge.routable = false;
    DROVER_CHECK(replace_rules(iptables, closed));
    // Deleting the chain fails if another program's rule jumps to it. Then only a rule in it is accepted.
    if (!chain_exists || iptables.run("filter", {"-X", kAdminChain}))
        DROVER_CHECK(run_on_marker(iptables, "-A"));
    return {};
}

}  // namespace

Status preserve_admin_chain(const HostState& state, const Iptables& iptables,
                            const std::vector<Bridge>& bridges) {
    DROVER_TRY(const auto recorded, state.admin_rules(iptables.v6));
    DROVER_TRY(const auto current, list_admin_rules(iptables));
    if (current == recorded) return {};
    if (recorded.empty()) {
        if (current) return state.set_admin_rules(iptables.v6, *current);
        static_cast<void>(iptables.run("filter", {"-N", kAdminChain}));  // a CNI plugin may have been faster
        return {};
    }
    const char* const family = iptables.v6 ? "IPv6" : "IPv4";
    const bool marked = run_on_marker(iptables, "-C").has_value();
    if (current && (marked || !current->empty())) {
        if (!marked || current->empty())
            log::warn("network", "NOMAD-ADMIN was emptied or replaced; ports that it closed may be open now",
                      {{"family", family}});
        return state.set_admin_rules(iptables.v6, *current);
    }
    const auto restored = restore_admin_rules(iptables, recorded, current.has_value());
    if (restored) {
        log::warn("network", "the firewall was flushed; restored the rules in NOMAD-ADMIN as last seen",
                  {{"family", family}});
        return {};
    }
    DROVER_CHECK(withhold_ports(iptables, bridges, current.has_value()));
    const auto& reason = restored.error().message();
    return make_error(
        Code::FailedPrecondition,
        "no {0} port is published, because the firewall was flushed and the rules in {1} cannot be "
        "restored ({2}). Create the chain again with `{3} -N {1}`, and add your rules; an empty "
        "chain opens the ports to everyone",
        family, kAdminChain, reason.substr(0, reason.find('\n')), iptables.v6 ? "ip6tables" : "iptables");
}

}  // namespace drover::net
