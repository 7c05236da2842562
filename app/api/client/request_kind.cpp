// SPDX-License-Identifier: Apache-2.0
#include "api/client/request_kind.h"

#include <algorithm>

#include "base/strings.h"

namespace drover::api {
namespace {

std::string_view path_of_target(std::string_view target) {
    return target.substr(0, target.find('?'));
}

// Returns the escaped value, or "" if the parameter is missing.
std::string parameter_of_target(std::string_view target, std::string_view name) {
    const size_t question = target.find('?');
    if (question == std::string_view::npos) return "";
    for (const auto& pair : split(target.substr(question + 1), '&'))
        if (pair.starts_with(std::string(name) + "=")) return pair.substr(name.size() + 1);
    return "";
}

// Returns true if the path is one of `roots`, or below one.
bool is_under(std::string_view path, std::initializer_list<std::string_view> roots) {
    return std::ranges::any_of(roots, [&](std::string_view root) {
        return path.starts_with(root) && (path.size() == root.size() || path[root.size()] == '/');
    });
}

bool is_read_request(std::string_view method, std::string_view path) {
    if (method == "GET" || method == "HEAD" || method == "OPTIONS") return true;
    if (method != "PUT" && method != "POST") return false;
    return is_under(path, {"/v1/jobs/parse", "/v1/jobs/statuses", "/v1/namespaces/check", "/v1/search",
                           "/v1/validate/job"}) ||
           (path.starts_with("/v1/job/") && path.ends_with("/plan"));
}

// A route belongs here only if all its effects are in one log entry for each region, which has the request
// ID.
bool is_deduplicated_write(std::string_view target) {
    const auto path = path_of_target(target);
    if (path == "/v1/jobs") return true;
    if (path == "/v1/acl/token/onetime") return false;
    // After a purge in the first region, a second attempt would no longer find the job's other regions.
    if (const auto global = parameter_of_target(target, "global"); !global.empty() && global != "false")
        return false;
    return is_under(path, {"/v1/acl/auth-method",
                           "/v1/acl/binding-rule",
                           "/v1/acl/bootstrap",
                           "/v1/acl/login",
                           "/v1/acl/policy",
                           "/v1/acl/role",
                           "/v1/acl/token",
                           "/v1/allocation",
                           "/v1/deployment",
                           "/v1/job",
                           "/v1/namespace",
                           "/v1/node",
                           "/v1/operator/autopilot/configuration",
                           "/v1/operator/keyring",
                           "/v1/operator/scheduler/configuration",
                           "/v1/quota",
                           "/v1/run",
                           "/v1/sentinel/policy",
                           "/v1/service",
                           "/v1/var",
                           "/v1/volume/host"});
}

}  // namespace

RequestKind classify_request(std::string_view method, std::string_view target) {
    if (is_read_request(method, path_of_target(target))) return RequestKind::Read;
    return is_deduplicated_write(target) ? RequestKind::Deduplicated : RequestKind::Unrepeatable;
}

bool is_agent_request(std::string_view target) {
    const auto path = path_of_target(target);
    if (path == "/v1/metrics") return true;
    if (!is_under(path, {"/v1/agent", "/v1/client"})) return false;
    const bool names_its_subject = is_under(path, {"/v1/client/allocation", "/v1/client/fs"}) ||
                                   !parameter_of_target(target, "node_id").empty() ||
                                   !parameter_of_target(target, "server_id").empty();
    const bool concerns_gossip_pool =
        is_under(path, {"/v1/agent/force-leave", "/v1/agent/keyring", "/v1/agent/members"});
    return !names_its_subject && !concerns_gossip_pool;
}

}  // namespace drover::api
