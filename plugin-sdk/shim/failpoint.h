// SPDX-License-Identifier: Apache-2.0
// Named places where the shim kills itself with SIGKILL, for tests: DROVER_SHIM_FAILPOINT=NAME:FILE. Whoever gets to
// the place and removes FILE dies there, so that the shim which takes over lives on. Always compiled in; one load of a
// pointer when the variable is not set.
//
// The names, in the order of a task's life:
//   start   begun, locked, spec_read, listening, prepared, cloned, started, running, told
//   launch  launcher_gone, task_found, memory_limited, task_recorded (between running and told)
//   stop    stop_asked, stop_due, frozen, killed
//   end     end_seen, exit_written, tree_killed, answered, leaving
//   adopt   adopting, adopted
#pragma once
#include <sys/types.h>

namespace drover::shim {

extern const char* failpoint_armed;  // "NAME:FILE"; nullptr: none
extern pid_t failpoint_shim;         // who dies; its child passes some of the places
void arm_failpoint();
void failpoint_hit(const char* name);

inline void failpoint(const char* name) {
    if (failpoint_armed) failpoint_hit(name);
}

}  // namespace drover::shim
