// SPDX-License-Identifier: Apache-2.0
// What drover-init is told about its task.
#pragma once
#include "agent/task/hooks/hook.h"
#include "base/sys/init_wire.h"

namespace drover::agent {

// Returns the variables of a private environment that the task may have: none that names its identity or
// devices, or that its job sets.
init::Entries usable_variables(init::Entries copied, const TaskContext& context);
// Makes the init the task's command, and writes its files. `libexec_dir` contains it. Blocks.
Status install_init(TaskContext& context, const std::string& libexec_dir,
                    std::string_view private_environment);
// Returns one of the files of init_wire.h, or an empty string.
std::string read_init_file(const TaskContext& context, const char* name);
Status write_init_file(const TaskContext& context, const char* name, std::string_view text);

}  // namespace drover::agent
