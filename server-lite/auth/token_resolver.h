// SPDX-License-Identifier: Apache-2.0
// Resolves a request's secret to its caller and that caller's capabilities. Results are cached until the
// token, a policy or a role changes, so most requests cost one lookup and no memory allocation. Thread-safe.
#pragma once
#include <array>
#include <atomic>
#include <memory>
#include <shared_mutex>
#include <string>
#include <unordered_map>

#include "acl/permissions.h"
#include "base/error_reason.h"
#include "base/result.h"
#include "proto/model/access.pb.h"
#include "server-lite/runtime/runtime.h"
#include "server-lite/state/state.h"

namespace drover::server {

// Do not change this error message: API clients compare against its exact text.
inline Error permission_denied() {
    return permission_denied_error();
}

// A task or service that authenticated with a workload identity.
struct Workload {
    std::string alloc_id;
    int64_t expires = 0;                // Unix ns; 0: valid as long as the allocation runs
    std::vector<std::string> policies;  // the policies attached to its job, group or task
};

struct Caller {
    // At most one of these three is set. None is set for anonymous requests, or when ACLs are disabled.
    RowPtr<AccessTokens> token;
    NodePtr node;
    std::shared_ptr<const Workload> workload;
    acl::Permissions rights;
};
using CallerPtr = std::shared_ptr<const Caller>;

// Returns the caller for a workload identity, which grants access to the task's own variables and its
// attached policies. `task` is empty for a group service.
CallerPtr workload_caller(const State& state, const AllocRecord& record, const std::string& task,
                          Workload workload = {});

class TokenResolver {
 public:
    TokenResolver(Runtime& runtime, bool enabled);
    bool enabled() const { return enabled_; }
    // With ACLs disabled, every caller has all capabilities. An empty secret gets the `anonymous` policy.
    // Fails with PermissionDenied if the secret is unknown or expired. A workload identity expires when its
    // allocation stops.
    Result<CallerPtr> resolve(const State& state, const std::string& secret);

 private:
    using Version = std::array<uint64_t, 3>;  // indexes of the policy, role and signing key tables
    Result<CallerPtr> look_up(const State& state, const std::string& secret) const;
    Result<CallerPtr> look_up_workload(const State& state, const std::string& token) const;
    bool is_expired(const Caller& caller, const State& state) const;
    struct CacheEntry {
        CallerPtr caller;
        std::atomic<uint64_t> tokens = 0;  // token table index at the last validation
    };
    static bool is_current(CacheEntry& entry, const State& state, const std::string& secret);

    Runtime& runtime_;
    const bool enabled_;
    const CallerPtr unrestricted_;
    std::shared_mutex mutex_;
    Version version_{};
    std::unordered_map<std::string, CacheEntry> cache_;  // keyed by secret; node secrets are not cached
};

}  // namespace drover::server
