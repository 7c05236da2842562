// SPDX-License-Identifier: Apache-2.0
// Translates a sandbox into an LXC container.
#pragma once
#include <string>

#include "drover/runtime_driver.h"

namespace lxc {

namespace sdk = drover::sdk;
using drover::Code, drover::Error, drover::Result, drover::Status, drover::make_error;

// Writes the files "config" and "seccomp" into the sandbox's directory. `cgroup` is the task's.
Status write_config(const sdk::TaskConfig& task, const sdk::Sandbox& sandbox, const std::string& cgroup);

// Checks that LXC can create its cgroups below those of tasks.
Status check_cgroups();

// Resolves "UID", "UID:GID" or a name in the image's /etc/passwd. The default is nobody.
Result<sdk::ProcessUser> find_image_user(const std::string& image, const std::string& user);

}  // namespace lxc
