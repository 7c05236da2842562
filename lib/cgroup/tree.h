// SPDX-License-Identifier: Apache-2.0
// Helpers for cgroupfs directories and files. Internal to lib/cgroup.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::cgroup {

constexpr int kDepthMax = 16;

// Writes a control file with a single write(2). Returns NotFound if the kernel does not provide the file.
Status set(const std::string& file, std::string_view value);
std::vector<std::string> subgroups(const std::string& dir);
// Creates a cgroup v1 directory and its missing parents, ready for processes to join.
Status make_group_dir(const std::string& root, const std::string& path, const std::string& controller);

}  // namespace drover::cgroup
