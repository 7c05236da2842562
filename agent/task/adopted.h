// SPDX-License-Identifier: Apache-2.0
// Recognizes a task that Nomad started and `drover migrate node` adopted.
#pragma once
#include "proto/client/state.pb.h"

namespace drover::agent {

// The key in TaskRecord.hooks whose value is the task ID of Nomad's instance.
inline constexpr const char* kAdoptedTaskId = "adopted_task_id";
// The key whose value is a serialized migrate::AdoptedTask, until everything that it lists has been removed.
inline constexpr const char* kNomadLeftovers = "nomad_leftovers";

// Returns true until drover starts the task itself.
inline bool is_adopted(const client::TaskRecord& record) {
    const auto found = record.hooks().find(kAdoptedTaskId);
    return found != record.hooks().end() && found->second == record.task_id();
}

}  // namespace drover::agent
