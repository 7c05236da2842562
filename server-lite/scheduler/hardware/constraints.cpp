// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/constraints.h"

#include <re2/re2.h>

#include <set>
#include <unordered_map>

#include "base/strings.h"
#include "server-lite/scheduler/hardware/version.h"

namespace drover::server {

std::optional<std::string> resolve_target(std::string_view target, const model::Node& node) {
    if (!target.starts_with("${")) return std::string(target);
    if (!target.ends_with("}")) return std::nullopt;
    const std::string name(target.substr(2, target.size() - 3));
    if (name == "node.unique.id") return node.id();
    if (name == "node.datacenter") return node.datacenter();
    if (name == "node.unique.name") return node.name();
    if (name == "node.class") return node.node_class();
    if (name == "node.pool") return node.node_pool();
    auto lookup = [&](const auto& map, std::string_view prefix) -> std::optional<std::string> {
        auto found = map.find(name.substr(prefix.size()));
        if (found == map.end()) return std::nullopt;
        return found->second;
    };
    if (name.starts_with("attr.")) return lookup(node.attributes(), "attr.");
    if (name.starts_with("meta.")) return lookup(node.meta(), "meta.");
    return std::nullopt;
}

std::string address_of(const model::Node& node, const std::string& host_network) {
    const auto resolved = resolve_target(host_network, node);
    if (!resolved || (resolved->empty() && !host_network.empty())) return "";
    const std::string_view alias = resolved->empty() ? "default" : std::string_view(*resolved);
    for (const auto& network : node.node_resources().node_networks())
        for (const auto& address : network.addresses())
            if (address.alias() == alias) return address.address();
    if (alias != "default") return "";
    for (const auto& network : node.node_resources().networks())
        if (!network.ip().empty()) return network.ip();
    auto ip = node.attributes().find("unique.network.ip-address");
    return ip == node.attributes().end() ? "" : ip->second;
}

namespace {

bool compare_order(std::string_view operand, const std::string& l, const std::string& r) {
    int order;
    auto li = parse_int(l), ri = parse_int(r);
    auto lf = parse_double(l), rf = parse_double(r);
    if (li && ri)
        order = *li < *ri ? -1 : *li > *ri;
    else if (lf && rf)
        order = *lf < *rf ? -1 : *lf > *rf;
    else
        order = l.compare(r) < 0 ? -1 : l.compare(r) > 0;
    if (operand == "<") return order < 0;
    if (operand == "<=") return order <= 0;
    if (operand == ">") return order > 0;
    return order >= 0;
}

std::set<std::string> comma_set(const std::string& text) {
    std::set<std::string> out;
    for (const auto& part : split(text, ',')) out.emplace(trim(part));
    return out;
}

// Compiled once a pattern and thread: constraints are checked for many nodes.
bool regexp_matches(const std::string& text, const std::string& pattern) {
    thread_local std::unordered_map<std::string, std::unique_ptr<re2::RE2>> cache;
    if (cache.size() > 256) cache.clear();
    auto& compiled = cache[pattern];
    if (!compiled) {
        re2::RE2::Options options;
        options.set_log_errors(false);
        compiled = std::make_unique<re2::RE2>(pattern, options);
    }
    return compiled->ok() && re2::RE2::PartialMatch(text, *compiled);
}

}  // namespace

bool check_constraint(std::string_view operand, const std::optional<std::string>& left,
                      const std::optional<std::string>& right) {
    if (operand == "distinct_hosts" || operand == "distinct_property") return true;
    if (operand == "is_set") return left.has_value();
    if (operand == "is_not_set") return !left.has_value();
    if (operand == "!=" || operand == "not") return left != right;
    if (!left || !right) return false;
    if (operand.empty() || operand == "=" || operand == "==" || operand == "is") return *left == *right;
    if (operand == "<" || operand == "<=" || operand == ">" || operand == ">=")
        return compare_order(operand, *left, *right);
    if (operand == "regexp") return regexp_matches(*left, *right);
    if (operand == "version") return version_matches(*left, *right, VersionRules::Lenient);
    if (operand == "semver") return version_matches(*left, *right, VersionRules::Semver);
    if (operand == "set_contains" || operand == "set_contains_all") {
        const auto have = comma_set(*left), want = comma_set(*right);
        return std::includes(have.begin(), have.end(), want.begin(), want.end());
    }
    if (operand == "set_contains_any") {
        const auto have = comma_set(*left);
        for (const auto& want : comma_set(*right))
            if (have.contains(want)) return true;
        return false;
    }
    return false;
}

bool check_constraint(const model::Constraint& c, const model::Node& node) {
    return check_constraint(c.operand(), resolve_target(c.l_target(), node),
                            resolve_target(c.r_target(), node));
}

bool check_affinity(const model::Affinity& a, const model::Node& node) {
    return check_constraint(a.operand(), resolve_target(a.l_target(), node),
                            resolve_target(a.r_target(), node));
}

}  // namespace drover::server
