// SPDX-License-Identifier: Apache-2.0
// The ACL capabilities of each scope, and those that each policy level grants. Capability sets are bit masks,
// so that authorizing a request does not allocate.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace drover::acl {

// The kind of object that a policy rule applies to.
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

using CapabilitySet = uint64_t;  // a bit mask; each scope numbers its own capabilities

// Returns the named capability and those that it implies, or nullopt for an unknown name or "deny".
std::optional<CapabilitySet> capability(Scope scope, std::string_view name);
// Returns the capabilities that a policy level such as "read" grants, or nullopt if the scope lacks the
// level.
std::optional<CapabilitySet> level(Scope scope, std::string_view name);
// Lists the valid names, for error messages and the reference.
std::vector<std::string> capability_names(Scope scope);
std::vector<std::string> level_names(Scope scope);

// The capabilities that an RPC or route accepts, such as "submit-job|register-job" or "node:read". Any one of
// them is sufficient. proto/cluster/policy.proto explains the flags.
struct RequiredCapability {
    Scope scope = Scope::Namespace;
    CapabilitySet any_of = 0;
    bool open = false, management = false, client = false, workload = false, each = false;

    // Parses a list of capabilities such as "submit-job|register-job". Returns nullopt if a name is unknown
    // or the capabilities belong to different scopes.
    static std::optional<RequiredCapability> parse(std::string_view text);
};

}  // namespace drover::acl
