// SPDX-License-Identifier: Apache-2.0
// The directories and files of cgroupfs, for the other files of this room.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::cgroup {

constexpr int kDepthMax = 16;

// One write(2) without O_CREAT: a knob that the kernel does not have is NotFound, not a new file.
Status set(const std::string& file, std::string_view value);
std::vector<std::string> subgroups(const std::string& dir);
// v1: with its missing parents, and ready to be entered.
Status make_group_dir(const std::string& root, const std::string& path, const std::string& controller);

}  // namespace drover::cgroup
