// SPDX-License-Identifier: Apache-2.0
// The merged permissions of a token's policies. Built once per set of policies; checks do not allocate.
//
// Exactly one rule applies to an object: the one with its exact name, or else the glob whose wildcards match
// the fewest characters. Rules with the same name are merged across policies, and "deny" overrides them all.
#pragma once
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "acl/capabilities.h"

namespace drover::model {
class PolicyRules;
}

namespace drover::acl {

class Permissions {
 public:
    // Starts with no permissions, or with all of them for a management token.
    explicit Permissions(bool management = false) : management_(management) {}
    // Merges in a policy. Unknown levels and capabilities grant nothing.
    void add(const model::PolicyRules& policy);
    // Lets a workload read the variable at `path`, one of those that belong to its job, group or task. A
    // policy rule for that exact path takes precedence.
    void add_own_variable(std::string_view ns, std::string_view path);

    bool management() const { return management_; }
    // Checks a capability. `name` is the namespace, node pool or host volume, and empty for other scopes.
    bool may(const RequiredCapability& required, std::string_view name = "") const;
    // Checks whether any namespace grants the capability. The caller must still filter each listed object.
    bool may_in_any_namespace(const RequiredCapability& required) const;
    // Checks whether the token has any capability in the namespace.
    bool may_see_namespace(std::string_view name) const;
    bool may_use_variable(CapabilitySet wanted, std::string_view ns, std::string_view path) const;
    // Checks whether a rule grants the capabilities for some path in the namespace. This is a hint for user
    // interfaces: a more specific rule may still deny them.
    bool may_use_any_variable(CapabilitySet wanted, std::string_view ns) const;

 private:
    struct Rule {
        CapabilitySet granted = 0;
        bool denied = false;
        CapabilitySet bits() const { return denied ? 0 : granted; }
    };
    // The rules of one scope, by name. Variable rules are keyed by "NAMESPACE\0PATH".
    struct Rules {
        std::map<std::string, Rule, std::less<>> exact, globs;
        const Rule* match(std::string_view name) const;
    };
    template <class Policy>
    static void add_to(Rules& rules, Scope scope, const Policy& policy);
    void add_level(Scope scope, std::string_view name);

    static constexpr size_t kNamed = static_cast<size_t>(Scope::HostVolume) + 1;
    static constexpr size_t kScopes = static_cast<size_t>(Scope::Sentinel) + 1;
    static size_t at(Scope scope) { return static_cast<size_t>(scope); }

    bool management_;
    Rules named_[kNamed];                 // rules for namespaces, variables, node pools and host volumes
    CapabilitySet levels_[kScopes] = {};  // granted capabilities for the scopes without named objects
    bool denied_[kScopes] = {};
    // Capabilities listed in `operator` rules. They stay granted even if a policy sets that scope to "deny".
    CapabilitySet operator_capabilities_ = 0;
    std::map<std::string, CapabilitySet, std::less<>> own_variables_;
};

}  // namespace drover::acl
