// SPDX-License-Identifier: Apache-2.0
// Whether a job may be stored: what its fields say, and whether it may follow the version that is there.
#pragma once
#include <string>
#include <vector>

#include "model/canonicalize.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/admission/run_settings.h"
#include "server-lite/auth/token_resolver.h"
#include "server-lite/endpoints/job/driver_configs.h"
#include "server-lite/replica/replica.h"

namespace drover::server {

// Validates a submitted job, and fills in its defaults and `warnings`. admission::enforce() must follow.
Status admit(Replica& replica, TokenResolver& resolver, DriverConfigs& driver_configs, const State& state,
             model::Job& job, const cluster::WriteOptions& write, const DriverConfigs::Places& places,
             admission::OwnerIntent intent, std::string& warnings);

// Returns the caller of a request that registers or changes a job. While reject_job_registration is set,
// fails for everyone but management tokens.
Result<CallerPtr> resolve_submitter(TokenResolver& resolver, const State& state,
                                    const cluster::WriteOptions& write);

// Fails if a submitted job has a payload, unless it updates a job that was dispatched with one.
Status check_payload(const State& state, const model::Job& job);

// Sets the fields that tie a dispatched or periodic child to its parent from the stored job with the same ID,
// so that an update cannot add, change or remove them.
void keep_parent(const State& state, model::Job& job);

// Fails with PermissionDenied unless the token may run the job's storage plugins, and mount each volume that
// the namespace does not share.
Status may_mount(TokenResolver& resolver, const State& state, const std::string& token,
                 const model::Job& job);

// Whether a periodic job, which is valid otherwise, will be launched: its time zone exists, and there is a
// time left.
Status admit_schedule(Runtime& runtime, const model::Job& job);

// What a job of the namespace gets that does not say it.
model::CanonicalizeOptions defaults_of(const agentconfig::Server& config, const State& state,
                                       const std::string& ns);

// Checks the priority that a request gives its evaluation. 0 means the job's.
Status check_eval_priority(const agentconfig::Server& config, const State& state, const std::string& ns,
                           int64_t priority);

// A job's type stays. Whether it is launched by itself may only change while it is stopped: nothing would end
// what it has started.
Status may_follow(const model::Job& existing, const model::Job& job);

}  // namespace drover::server
