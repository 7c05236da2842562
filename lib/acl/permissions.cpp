// SPDX-License-Identifier: Apache-2.0
#include "acl/permissions.h"

#include <algorithm>

#include "base/glob.h"
#include "proto/model/access.pb.h"

namespace drover::acl {
namespace {

// A variable's name among the rules: its namespace, a zero byte, its path.
class VariableName {
 public:
    VariableName(std::string_view ns, std::string_view path) {
        if (ns.size() + 1 + path.size() > sizeof text_) return;  // longer than any variable's: fits no rule
        std::copy(ns.begin(), ns.end(), text_);
        text_[ns.size()] = '\0';
        std::copy(path.begin(), path.end(), text_ + ns.size() + 1);
        size_ = ns.size() + 1 + path.size();
    }
    std::string_view text() const { return {text_, size_}; }

 private:
    char text_[512];
    size_t size_ = 0;
};

}  // namespace

const Permissions::Rule* Permissions::Rules::of(std::string_view name) const {
    if (const auto found = exact.find(name); found != exact.end()) return &found->second;
    const Rule* closest = nullptr;
    size_t least = 0;
    for (const auto& [pattern, rule] : globs) {
        if (!glob_matches(pattern, name)) continue;
        const auto stars = static_cast<size_t>(std::count(pattern.begin(), pattern.end(), '*'));
        const size_t left_over = name.size() + stars - pattern.size();
        if (closest && left_over >= least) continue;
        closest = &rule;
        least = left_over;
    }
    return closest;
}

template <class Policy>
void Permissions::add_to(Rules& rules, Scope scope, const Policy& policy) {
    auto& rule = (policy.name().find('*') == std::string::npos ? rules.exact : rules.globs)[policy.name()];
    rule.denied |= policy.policy() == "deny";
    rule.granted |= level(scope, policy.policy()).value_or(0);
    for (const auto& word : policy.capabilities()) {
        rule.denied |= word == "deny";
        rule.granted |= capability(scope, word).value_or(0);
    }
}

void Permissions::add_level(Scope scope, std::string_view word) {
    denied_[at(scope)] |= word == "deny";
    levels_[at(scope)] |= level(scope, word).value_or(0);
}

void Permissions::add(const model::PolicyRules& policy) {
    for (const auto& rule : policy.namespaces()) {
        add_to(named_[at(Scope::Namespace)], Scope::Namespace, rule);
        for (const auto& path : rule.variables().paths()) {
            model::NamedPolicy of_path;
            of_path.set_name(std::string(VariableName(rule.name(), path.path_spec()).text()));
            *of_path.mutable_capabilities() = path.capabilities();
            add_to(named_[at(Scope::Variables)], Scope::Variables, of_path);
        }
    }
    for (const auto& rule : policy.node_pools()) add_to(named_[at(Scope::NodePool)], Scope::NodePool, rule);
    for (const auto& rule : policy.host_volumes())
        add_to(named_[at(Scope::HostVolume)], Scope::HostVolume, rule);
    add_level(Scope::Agent, policy.agent().policy());
    add_level(Scope::Node, policy.node().policy());
    add_level(Scope::Quota, policy.quota().policy());
    add_level(Scope::Plugin, policy.plugin().policy());
    add_level(Scope::Operator, policy.operator_().policy());
    for (const auto& word : policy.operator_().capabilities())
        operator_capabilities_ |= capability(Scope::Operator, word).value_or(0);
}

void Permissions::add_own_variable(std::string_view ns, std::string_view path) {
    own_variables_[std::string(VariableName(ns, path).text())] = *capability(Scope::Variables, "read");
}

bool Permissions::may(const RequiredCapability& need, std::string_view name) const {
    if (need.open || management_) return true;
    if (need.scope == Scope::Variables) return false;  // they have a path: may_use_variable()
    if (need.scope <= Scope::HostVolume) {
        const auto* rule = named_[at(need.scope)].of(name);
        return rule && (rule->bits() & need.any_of) != 0;
    }
    CapabilitySet granted = denied_[at(need.scope)] ? 0 : levels_[at(need.scope)];
    if (need.scope == Scope::Operator) granted |= operator_capabilities_;
    return (granted & need.any_of) != 0;
}

bool Permissions::may_in_any_namespace(const RequiredCapability& need) const {
    if (need.open || management_) return true;
    if (need.scope > Scope::HostVolume) return may(need);
    const auto grants = [&](const auto& entry) { return (entry.second.bits() & need.any_of) != 0; };
    const auto& rules = named_[at(need.scope)];
    return std::any_of(rules.exact.begin(), rules.exact.end(), grants) ||
           std::any_of(rules.globs.begin(), rules.globs.end(), grants);
}

bool Permissions::may_see_namespace(std::string_view name) const {
    if (management_) return true;
    const auto* rule = named_[at(Scope::Namespace)].of(name);
    return rule && rule->bits() != 0;
}

bool Permissions::may_use_variable(CapabilitySet what, std::string_view ns, std::string_view path) const {
    if (management_) return true;
    const VariableName full(ns, path);
    const auto name = full.text();
    const auto& rules = named_[at(Scope::Variables)];
    if (const auto exact = rules.exact.find(name); exact != rules.exact.end())
        return (exact->second.bits() & what) == what;
    if (const auto own = own_variables_.find(name); own != own_variables_.end())
        return (own->second & what) == what;
    const auto* rule = rules.of(name);
    return rule && (rule->bits() & what) == what;
}

}  // namespace drover::acl
