// SPDX-License-Identifier: Apache-2.0
// The words of access control: what each kind of object can be done to, and what the levels of a policy stand
// for. A set of rights over one object is a set of bits, so that a request is judged without memory.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace drover::acl {

// What a rule of a policy is about.
enum class Scope : uint8_t {
    Namespace,
    Variables,
    NodePool,
    HostVolume,
    Agent,
    Node,
    Operator,
    Quota,
    Plugin,
    Sentinel,
};

using CapabilitySet = uint64_t;  // their meaning depends on the scope

// Of one word ("submit-job", "read"); nullopt: the scope has no such word. "deny" is none of them.
std::optional<CapabilitySet> capability(Scope scope, std::string_view word);
// What a level ("read", "write", "scale", "list") stands for, itself included where it is asked for by name;
// nullopt: the scope has no such level.
std::optional<CapabilitySet> level(Scope scope, std::string_view word);
// What is known, for messages.
std::vector<std::string> capability_names(Scope scope);
std::vector<std::string> level_names(Scope scope);

// What a method or a route asks of its caller, from text such as "submit-job|register-job" or "node:read";
// any one of them is enough. cluster/policy.proto lists the words of their own.
struct RequiredCapability {
    Scope scope = Scope::Namespace;
    CapabilitySet any_of = 0;
    bool open = false, management = false, client = false, workload = false, each = false;

    // nullopt: there is a word in it that nobody knows, or there are two scopes.
    static std::optional<RequiredCapability> parse(std::string_view text);
};

}  // namespace drover::acl
