// SPDX-License-Identifier: Apache-2.0
// Rights: what a caller may do, from the policies of its token. Made once for a set of policies and kept;
// asking it allocates nothing.
//
// For one object exactly one rule counts: that of its very name, else the closest with a star in it (the one
// that leaves the fewest characters to its stars). Rules of one name, from whatever policies, add up; a
// "deny" among them empties the rule for good.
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
    // Of nobody. A management token may do everything.
    explicit Permissions(bool management = false) : management_(management) {}
    // Adds those of one policy. What it does not understand grants nothing.
    void add(const model::PolicyRules& policy);
    // A workload may read variables of its own without any policy; a rule for that very path counts more.
    void add_own_variable(std::string_view ns, std::string_view path);

    bool management() const { return management_; }
    // `name`: the namespace, node pool or host volume; none for other scopes.
    bool may(const RequiredCapability& need, std::string_view name = "") const;
    // In at least one namespace. What is listed is then judged one by one.
    bool may_in_any_namespace(const RequiredCapability& need) const;
    // Any right in it, as who sees the namespace at all needs.
    bool may_see_namespace(std::string_view name) const;
    bool may_use_variable(CapabilitySet what, std::string_view ns, std::string_view path) const;

 private:
    struct Rule {
        CapabilitySet granted = 0;
        bool denied = false;
        CapabilitySet bits() const { return denied ? 0 : granted; }
    };
    // The variables of a namespace have the names "NAMESPACE\0PATH".
    struct Rules {
        std::map<std::string, Rule, std::less<>> exact, globs;
        const Rule* of(std::string_view name) const;
    };
    template <class Policy>
    static void add_to(Rules& rules, Scope scope, const Policy& policy);
    void add_level(Scope scope, std::string_view word);

    static constexpr size_t kNamed = static_cast<size_t>(Scope::HostVolume) + 1;
    static constexpr size_t kScopes = static_cast<size_t>(Scope::Sentinel) + 1;
    static size_t at(Scope scope) { return static_cast<size_t>(scope); }

    bool management_;
    Rules named_[kNamed];        // by scope: those whose objects have names
    CapabilitySet levels_[kScopes] = {};  // of the others
    bool denied_[kScopes] = {};
    CapabilitySet operator_capabilities_ = 0;  // stay when another policy denies the level
    std::map<std::string, CapabilitySet, std::less<>> own_variables_;
};

}  // namespace drover::acl
