// SPDX-License-Identifier: Apache-2.0
// Callers: whose secret a request has, and what its bearer may do. What was found out is kept until the
// token, a policy or a role changes, so that a request costs one look and no memory. Thread-safe.
#pragma once
#include <array>
#include <atomic>
#include <memory>
#include <shared_mutex>
#include <string>
#include <unordered_map>

#include "acl/permissions.h"
#include "base/result.h"
#include "proto/model/access.pb.h"
#include "server-lite/runtime/runtime.h"
#include "server-lite/state/state.h"

namespace drover::server {

// In the words that clients compare.
inline Error permission_denied() {
    return Error(Code::PermissionDenied, "Permission denied");
}

// A task, or a service, that has a signed identity.
struct Workload {
    std::string alloc_id;
    int64_t expires = 0;                // unix ns; 0: with its allocation
    std::vector<std::string> policies;  // those attached to its job, group or task
};

struct Caller {
    // None of them: without access control, and nobody's.
    RowPtr<AccessTokens> token;
    NodePtr node;
    std::shared_ptr<const Workload> workload;
    acl::Permissions rights;
};
using CallerPtr = std::shared_ptr<const Caller>;

// The rights of a task's identity: its own variables and its attached policies. `task` is empty for a group
// service.
CallerPtr workload_caller(const State& state, const AllocRecord& record, const std::string& task,
                          Workload workload = {});

class TokenResolver {
 public:
    TokenResolver(Runtime& runtime, bool enabled);
    bool enabled() const { return enabled_; }
    // Without access control everybody may do everything; without a secret it is the policy `anonymous` that
    // counts. PermissionDenied for a secret that nobody has, or that has expired. What was signed for a
    // workload is one as long as its allocation runs.
    Result<CallerPtr> of(const State& state, const std::string& secret);

 private:
    using Version = std::array<uint64_t, 3>;  // of the tables that rights follow from, beside the token's
    Result<CallerPtr> find_out(const State& state, const std::string& secret) const;
    Result<CallerPtr> find_workload(const State& state, const std::string& token) const;
    bool is_over(const Caller& caller, const State& state) const;
    struct Known {
        CallerPtr caller;
        std::atomic<uint64_t> tokens = 0;  // the change of their table up to which it is so
    };
    static bool is_so(Known& known, const State& state, const std::string& secret);

    Runtime& runtime_;
    const bool enabled_;
    const CallerPtr everybody_;
    std::shared_mutex mutex_;
    Version version_{};
    std::unordered_map<std::string, Known> known_;  // by secret; without nodes, which come and go
};

}  // namespace drover::server
