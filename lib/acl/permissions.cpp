// SPDX-License-Identifier: Apache-2.0
#include "acl/permissions.h"

#include <algorithm>

#include "base/glob.h"
#include "model/private_environment.h"
#include "proto/model/access.pb.h"

namespace drover::acl {
namespace {

// Builds a variable's rule key, "NAMESPACE\0PATH", without allocating.
class VariableName {
 public:
    VariableName(std::string_view ns, std::string_view path) {
        // No variable has a name this long. Leave the key empty, so that it matches no rule.
        if (ns.size() + 1 + path.size() > sizeof text_) return;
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

const Permissions::Rule* Permissions::Rules::match(std::string_view name) const {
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
    for (const auto& name : policy.capabilities()) {
        rule.denied |= name == "deny";
        rule.granted |= capability(scope, name).value_or(0);
    }
}

void Permissions::add_level(Scope scope, std::string_view name) {
    denied_[at(scope)] |= name == "deny";
    levels_[at(scope)] |= level(scope, name).value_or(0);
}

void Permissions::add(const model::PolicyRules& policy) {
    for (const auto& rule : policy.namespaces()) {
        add_to(named_[at(Scope::Namespace)], Scope::Namespace, rule);
        for (const auto& path : rule.variables().paths()) {
            model::NamedPolicy path_rule;
            path_rule.set_name(std::string(VariableName(rule.name(), path.path_spec()).text()));
            *path_rule.mutable_capabilities() = path.capabilities();
            add_to(named_[at(Scope::Variables)], Scope::Variables, path_rule);
        }
    }
    for (const auto& rule : policy.node_pools()) add_to(named_[at(Scope::NodePool)], Scope::NodePool, rule);
    for (const auto& rule : policy.host_volumes())
        add_to(named_[at(Scope::HostVolume)], Scope::HostVolume, rule);
    add_level(Scope::Agent, policy.agent().policy());
    add_level(Scope::Node, policy.node().policy());
    add_level(Scope::Quota, policy.quota().policy());
    add_level(Scope::Plugin, policy.plugin().policy());
    add_level(Scope::Sentinel, policy.sentinel().policy());
    for (const auto& name : policy.sentinel().capabilities()) {
        denied_[at(Scope::Sentinel)] |= name == "deny";
        levels_[at(Scope::Sentinel)] |= capability(Scope::Sentinel, name).value_or(0);
    }
    add_level(Scope::Operator, policy.operator_().policy());
    for (const auto& name : policy.operator_().capabilities())
        operator_capabilities_ |= capability(Scope::Operator, name).value_or(0);
}

void Permissions::add_own_variable(std::string_view ns, std::string_view path) {
    own_variables_[std::string(VariableName(ns, path).text())] = *capability(Scope::Variables, "read");
}

bool Permissions::may(const RequiredCapability& required, std::string_view name) const {
    if (required.open || management_) return true;
    if (required.scope == Scope::Variables) return false;  // needs a path; see may_use_variable()
    if (required.scope <= Scope::HostVolume) {
        const auto* rule = named_[at(required.scope)].match(name);
        return rule && (rule->bits() & required.any_of) != 0;
    }
    CapabilitySet granted = denied_[at(required.scope)] ? 0 : levels_[at(required.scope)];
    if (required.scope == Scope::Operator) granted |= operator_capabilities_;
    return (granted & required.any_of) != 0;
}

bool Permissions::may_in_any_namespace(const RequiredCapability& required) const {
    if (required.open || management_) return true;
    if (required.scope > Scope::HostVolume) return may(required);
    const auto grants = [&](const auto& entry) { return (entry.second.bits() & required.any_of) != 0; };
    const auto& rules = named_[at(required.scope)];
    return std::any_of(rules.exact.begin(), rules.exact.end(), grants) ||
           std::any_of(rules.globs.begin(), rules.globs.end(), grants);
}

bool Permissions::may_see_namespace(std::string_view name) const {
    if (management_) return true;
    const auto* rule = named_[at(Scope::Namespace)].match(name);
    return rule && rule->bits() != 0;
}

bool Permissions::may_use_variable(CapabilitySet wanted, std::string_view ns, std::string_view path) const {
    if (model::is_private_environment_path(path)) return false;
    if (management_) return true;
    const VariableName full(ns, path);
    const auto name = full.text();
    const auto& rules = named_[at(Scope::Variables)];
    if (const auto exact = rules.exact.find(name); exact != rules.exact.end())
        return (exact->second.bits() & wanted) == wanted;
    if (const auto own = own_variables_.find(name); own != own_variables_.end())
        return (own->second & wanted) == wanted;
    const auto* rule = rules.match(name);
    return rule && (rule->bits() & wanted) == wanted;
}

bool Permissions::may_use_any_variable(CapabilitySet wanted, std::string_view ns) const {
    if (management_) return true;
    const auto grants = [&](const auto& entry) {
        const std::string_view key = entry.first;
        return (entry.second.bits() & wanted) == wanted && glob_matches(key.substr(0, key.find('\0')), ns);
    };
    const auto& rules = named_[at(Scope::Variables)];
    return std::ranges::any_of(rules.exact, grants) || std::ranges::any_of(rules.globs, grants);
}

}  // namespace drover::acl
