// SPDX-License-Identifier: Apache-2.0
// The rules of the isolation levels, as functions of an Observation. Each Rule holds for the task and for
// every exec. They do no I/O; checks_isolation.cpp gives the probe the steps that they need. Private to the
// suite.
#pragma once
#include "plugin-sdk/testing/observation.h"

namespace drover::sdk::testing {

Verdict has_no_privileges(const Observation& seen, const Workload& workload);
Verdict reaches_no_host_files(const Observation& seen, const Workload& workload);
Verdict opens_no_devices(const Observation& seen, const Workload& workload);
Verdict changes_no_kernel_settings(const Observation& seen, const Workload& workload);
Verdict sees_no_host_processes(const Observation& seen, const Workload& workload);
Verdict has_memory_limit(const Observation& seen, const Workload& workload);
Verdict has_process_limit(const Observation& seen, const Workload& workload);
Verdict has_no_priority(const Observation& seen, const Workload& workload);
Verdict is_in_given_network(const Observation& seen, const Workload& workload);
Verdict writes_only_to_its_disk(const Observation& seen, const Workload& workload);
Verdict has_no_plugin_variables(const Observation& seen, const Workload& workload);

// Checks that each exec has the task's user, root and network and, at an isolated level, its other limits.
Verdict execs_match_task(const Observation& seen);
Verdict execs_get_their_arguments(const Observation& seen);
// Checks that no process that had the job's variables is root outside the task's confinement.
Verdict marked_processes_are_confined(const Observation& seen);
// Checks that a task has found none of the files of another allocation's task, and has other namespaces.
Verdict is_apart_from(const Workload& task, const Workload& other);

}  // namespace drover::sdk::testing
