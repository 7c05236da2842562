// SPDX-License-Identifier: Apache-2.0
#include "acl/capabilities.h"

#include <algorithm>
#include <array>
#include <span>

#include "base/result.h"
#include "base/strings.h"

namespace drover::acl {
namespace {

// A capability's bit number is its index in its scope's list.
constexpr std::string_view kNamespace[] = {"alloc-exec",
                                           "alloc-lifecycle",
                                           "alloc-node-exec",
                                           "cancel-deployment",
                                           "csi-list-volume",
                                           "csi-mount-volume",
                                           "csi-read-volume",
                                           "csi-register-plugin",
                                           "csi-write-volume",
                                           "delete-service-registration",
                                           "deregister-job",
                                           "dispatch-job",
                                           "evaluate-job",
                                           "fail-deployment",
                                           "force-periodic-job",
                                           "gc-allocation",
                                           "host-volume-create",
                                           "host-volume-delete",
                                           "host-volume-read",
                                           "host-volume-register",
                                           "host-volume-write",
                                           "list-jobs",
                                           "list-scaling-policies",
                                           "parse-job",
                                           "pause-allocation",
                                           "pause-deployment",
                                           "plan-job",
                                           "promote-deployment",
                                           "purge-job",
                                           "read-fs",
                                           "read-job",
                                           "read-job-scaling",
                                           "read-logs",
                                           "read-scaling-policy",
                                           "register-job",
                                           "revert-job",
                                           "scale-job",
                                           "sentinel-override",
                                           "set-alloc-health-deployment",
                                           "stable-job",
                                           "submit-job",
                                           "submit-recommendation",
                                           "tag-job-version",
                                           "unblock-deployment"};
constexpr std::string_view kVariables[] = {"list", "read", "write", "destroy"};
constexpr std::string_view kNodePool[] = {"read", "write", "delete"};
constexpr std::string_view kHostVolume[] = {"mount-readonly", "mount-readwrite"};
// Capability names for the scopes whose rules have only a policy level and no list of capabilities.
constexpr std::string_view kLevels[] = {"list", "read", "write"};
constexpr std::string_view kOperator[] = {"read",         "write",          "snapshot-save", "license-read",
                                          "keyring-read", "keyring-rotate", "keyring-delete"};
constexpr std::string_view kSentinel[] = {"read", "write", "sentinel-read", "sentinel-submit",
                                          "sentinel-delete"};

std::span<const std::string_view> names_of(Scope scope) {
    switch (scope) {
        case Scope::Namespace:
            return kNamespace;
        case Scope::Variables:
            return kVariables;
        case Scope::NodePool:
            return kNodePool;
        case Scope::HostVolume:
            return kHostVolume;
        case Scope::Operator:
            return kOperator;
        case Scope::Sentinel:
            return kSentinel;
        default:
            return kLevels;
    }
}

// Converts "a|b" to a bit mask. Only for the tables in this file, since it asserts that the names exist.
CapabilitySet bits(Scope scope, std::string_view text) {
    CapabilitySet out = 0;
    for (const auto& name : split(text, '|')) {
        const auto list = names_of(scope);
        const auto found = std::find(list.begin(), list.end(), name);
        DROVER_ASSERT(found != list.end());
        out |= CapabilitySet{1} << (found - list.begin());
    }
    return out;
}

struct Level {
    Scope scope;
    std::string_view name, grants;
};
constexpr std::string_view kNamespaceRead =
    "list-jobs|parse-job|read-job|csi-list-volume|csi-read-volume|read-job-scaling|list-scaling-policies|"
    "read-scaling-policy|host-volume-read";
constexpr Level kLevelTable[] = {
    {Scope::Namespace, "read", kNamespaceRead},
    {Scope::Namespace, "write",
     "list-jobs|parse-job|read-job|csi-list-volume|csi-read-volume|read-job-scaling|list-scaling-policies|"
     "read-scaling-policy|host-volume-read|scale-job|submit-job|dispatch-job|read-logs|read-fs|alloc-exec|"
     "alloc-lifecycle|csi-mount-volume|csi-write-volume|submit-recommendation|host-volume-create"},
    {Scope::Namespace, "scale",
     "list-scaling-policies|read-scaling-policy|read-job-scaling|scale-job|read-job|submit-recommendation"},
    {Scope::NodePool, "read", "read"},
    {Scope::NodePool, "write", "read|write|delete"},
    {Scope::HostVolume, "read", "mount-readonly"},
    {Scope::HostVolume, "write", "mount-readonly|mount-readwrite"},
    {Scope::Agent, "read", "read"},
    {Scope::Agent, "write", "read|write"},
    {Scope::Node, "read", "read"},
    {Scope::Node, "write", "read|write"},
    {Scope::Quota, "read", "read"},
    {Scope::Quota, "write", "read|write"},
    {Scope::Operator, "read", "read|license-read|keyring-read"},
    {Scope::Operator, "write",
     "read|write|snapshot-save|license-read|keyring-read|keyring-rotate|keyring-delete"},
    {Scope::Plugin, "list", "list"},
    {Scope::Plugin, "read", "list|read"},
    {Scope::Sentinel, "read", "read|sentinel-read"},
    {Scope::Sentinel, "write", "read|write|sentinel-read|sentinel-submit|sentinel-delete"},
};

// Capabilities that imply others.
constexpr Level kImplied[] = {
    {Scope::Namespace, "host-volume-write",
     "host-volume-register|host-volume-create|host-volume-delete|host-volume-read"},
    {Scope::Namespace, "host-volume-register", "host-volume-create|host-volume-read"},
    {Scope::Namespace, "host-volume-create", "host-volume-read"},
    {Scope::Variables, "read", "list"},
};

}  // namespace

std::optional<CapabilitySet> capability(Scope scope, std::string_view name) {
    const auto list = names_of(scope);
    const auto found = std::find(list.begin(), list.end(), name);
    if (found == list.end()) return std::nullopt;
    CapabilitySet out = CapabilitySet{1} << (found - list.begin());
    for (const auto& more : kImplied)
        if (more.scope == scope && more.name == name) out |= bits(scope, more.grants);
    return out;
}

std::optional<CapabilitySet> level(Scope scope, std::string_view name) {
    for (const auto& row : kLevelTable)
        if (row.scope == scope && row.name == name) return bits(scope, row.grants);
    return std::nullopt;
}

std::vector<std::string> capability_names(Scope scope) {
    const auto list = names_of(scope);
    return {list.begin(), list.end()};
}

std::vector<std::string> level_names(Scope scope) {
    std::vector<std::string> out;
    for (const auto& row : kLevelTable)
        if (row.scope == scope) out.emplace_back(row.name);
    return out;
}

std::optional<RequiredCapability> RequiredCapability::parse(std::string_view text) {
    static constexpr std::pair<std::string_view, Scope> kScopes[] = {
        {"variables", Scope::Variables}, {"node_pool", Scope::NodePool}, {"host_volume", Scope::HostVolume},
        {"agent", Scope::Agent},         {"node", Scope::Node},          {"operator", Scope::Operator},
        {"quota", Scope::Quota},         {"plugin", Scope::Plugin},      {"sentinel", Scope::Sentinel},
    };
    RequiredCapability out;
    std::optional<Scope> scope;
    for (const auto& name : split(text, '|')) {
        // For "server" and "federation", the RPC listener has already verified the caller's certificate.
        if (name == "open" || name == "server" || name == "federation") {
            out.open = true;
        } else if (name == "management") {
            out.management = true;
        } else if (name == "client") {
            out.client = true;
        } else if (name == "workload") {
            out.workload = true;
        } else if (name == "each") {
            out.each = true;
        } else {
            const auto colon = name.find(':');
            Scope name_scope = Scope::Namespace;
            if (colon != std::string::npos) {
                const auto found = std::find_if(std::begin(kScopes), std::end(kScopes), [&](const auto& row) {
                    return row.first == name.substr(0, colon);
                });
                if (found == std::end(kScopes)) return std::nullopt;
                name_scope = found->second;
            }
            const auto list = names_of(name_scope);
            const auto position = std::find(list.begin(), list.end(), name.substr(colon + 1));
            if (position == list.end() || scope.value_or(name_scope) != name_scope) return std::nullopt;
            scope = name_scope;
            out.any_of |= CapabilitySet{1} << (position - list.begin());
        }
    }
    out.scope = scope.value_or(Scope::Namespace);
    return out;
}

}  // namespace drover::acl
