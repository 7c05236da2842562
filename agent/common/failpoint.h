// SPDX-License-Identifier: Apache-2.0
// Failpoints: named places where the agent kills itself with SIGKILL, for tests/e2e/restart. Set
// DROVER_FAILPOINT=name, or name:N for the Nth hit. They are always compiled in, and cost one flag load when
// unset.
//
//   allocations  alloc_stored, dirs_built, before_ack, alloc_destroyed
//   tasks        before_intent, after_intent, start_sent, after_start, after_handle, stop_sent, after_exit,
//                exit_stored, logs_flushed, after_destroy
//   networks     network_intended, netns_made, network_made, network_stored, network_deleted, network_removed
//   CSI          csi_record (a step is recorded), csi_called (it has been performed)
//   disks        disk_received (downloaded, but not yet installed)
//   templates    template_written (the file is replaced, but its digests are not yet stored)
//   cluster      setup_identity, setup_bootstrapped, setup_enrolled, setup_stored, setup_committed,
//                setup_started (these kill `cluster init` or `cluster join`)
//   migration    migrate_step (each step of `migrate node` and `migrate back`)
//   hooks        hook_update at updated(), hook at all other calls; "hook/NAME" only for that hook
#pragma once

namespace drover::agent {

extern const bool failpoint_armed;
void failpoint_hit(const char* name, const char* hook, const char* stage);

inline void failpoint(const char* name, const char* hook = "", const char* stage = "") {
    if (failpoint_armed) failpoint_hit(name, hook, stage);
}

}  // namespace drover::agent
