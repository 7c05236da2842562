// SPDX-License-Identifier: Apache-2.0
// Named places where the agent kills itself with SIGKILL, for tests/restart: DROVER_FAILPOINT=name, or name:N
// for the N-th time the place is passed. Always compiled in; one load of a flag when the variable is not set.
// The names: alloc_stored, dirs_built, before_intent, after_intent, start_sent, after_start, after_handle,
// after_exit, exit_stored, logs_flushed, after_destroy, stop_sent, before_ack, alloc_destroyed; and of
// networks network_intended, netns_made, network_made, network_stored, network_deleted, network_removed.
// csi_record: a step for a volume is written down; csi_called: it is done.
// disk_received: a migrating disk is downloaded, and not yet in place.
// template_written: a template's file is replaced, and its digests are not stored yet.
// "hook" is passed before and after each turn of each hook of tasks and allocations, and says on stderr which
// one it was; "hook/NAME" only those of that hook.
#pragma once

namespace drover::agent {

extern const bool failpoint_armed;
void failpoint_hit(const char* name, const char* hook, const char* turn);

inline void failpoint(const char* name, const char* hook = "", const char* turn = "") {
    if (failpoint_armed) failpoint_hit(name, hook, turn);
}

}  // namespace drover::agent
