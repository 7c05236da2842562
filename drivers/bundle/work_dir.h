// SPDX-License-Identifier: Apache-2.0
// A runtime creates the working directory as root, which fails in a private directory of a file server that
// squashes root. Such a container starts in "/" with a copy of the shim, which enters it as the task's user.
#pragma once
#include "drivers/bundle/bundle.h"
#include "drivers/bundle/runtime.h"

namespace drover::drivers::oci {

// In the container. Its second argument is the working directory.
inline constexpr const char* kWorkDirLauncher = "/.drover-start";

bool needs_user_to_enter(const sdk::TaskConfig& task, const Bundle& bundle);

// `dir` is the bundle's directory.
Status enter_work_dir_as_user(const std::string& shim, const std::string& dir, CommandLookup lookup,
                              Bundle& bundle);

}  // namespace drover::drivers::oci
