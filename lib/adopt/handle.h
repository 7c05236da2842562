// SPDX-License-Identifier: Apache-2.0
// The driver handle of a task that one of Nomad's built-in drivers started.
#pragma once
#include "base/result.h"
#include "proto/migrate/adopted.pb.h"

namespace drover::migrate {

// The version of a handle whose driver state is an AdoptedTask. The drivers' own versions count from 1.
inline constexpr int32_t kAdoptedHandleVersion = 1000;

inline Result<AdoptedTask> parse_adopted_task(const std::string& bytes) {
    AdoptedTask task;
    if (!task.ParseFromString(bytes))
        return Error(Code::DataLoss, "the record of an adopted task is corrupt");
    return task;
}

}  // namespace drover::migrate
