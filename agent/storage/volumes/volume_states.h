// SPDX-License-Identifier: Apache-2.0
// The rule for a host volume: it is available while it responds, and is on the file system where it was first
// seen or last accepted. A volume's key is its name if it is static, and otherwise its ID.
#pragma once
#include <map>
#include <string>

#include "agent/probe/volume_probe.h"

namespace drover::agent {

struct VolumeState {
    std::string path;
    bool is_static = false;
    std::string file_system = {};  // the expected one; empty until a probe has succeeded
    std::string fault = {};        // not stored
    std::string real_path = {};    // at the last successful probe; not stored
};
using VolumeStates = std::map<std::string, VolumeState>;

// Returns why the volume is unavailable, or "". `node` is its node's ID, for the advice.
std::string judge_volume(const std::string& key, const VolumeState& state, const Result<ProbedVolume>& probed,
                         const std::string& node);

bool is_same_path(const std::string& one, const std::string& other);  // by their text

// Checks that the volume `id` may be created or deleted in `root`, which is now on `file_system`. That must
// be where the volume was seen, or for a new one, where another volume in `root` was.
// The first volume may be anywhere, unless the file system `at_startup` was unmounted.
Status check_volume_root(const VolumeStates& states, const std::string& root, const std::string& id,
                         const std::string& file_system, const std::string& at_startup);
// Checks that deleting the volume's data would spare all other volumes.
Status check_contains_no_volume(const VolumeStates& states, const std::string& id, const std::string& path);

// A missing file is an empty one.
Result<VolumeStates> load_volume_states(const std::string& state_dir);
Status save_volume_states(const std::string& state_dir, const VolumeStates& states);

}  // namespace drover::agent
