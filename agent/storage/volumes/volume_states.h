// SPDX-License-Identifier: Apache-2.0
// The rule for a host volume: it is available while it responds, and is on the file system where it was first
// seen or last accepted. A static volume that is not pinned may also get a new file system at the same mount
// point. A volume's key is its name if it is static, and otherwise its ID.
#pragma once
#include <map>
#include <string>

#include "agent/probe/volume_probe.h"

namespace drover::agent {

// Whether a service, a system job or a sticky claim has used the volume. Version 0.4 did not record that.
enum class VolumePin { Unpinned, Pinned, Unknown };

struct VolumeState {
    std::string path;
    bool is_static = false;
    std::string file_system = {};  // the expected one; empty until a probe has succeeded
    std::string fault = {};        // not stored
    std::string real_path = {};    // at the last successful probe; not stored
    VolumePin pin = VolumePin::Unpinned;
    int64_t replaced_at_ns = 0;  // Unix time at which a new file system was found; 0 once that is no news
    std::vector<std::string> automounts = {};  // a few paths that autofs has mounted
    bool tests_automounts = false;  // a start failed, so probes try them until one mounts; not stored
    std::optional<bool> accept_new_file_system = {};  // from the configuration; overrides `pin`
};
using VolumeStates = std::map<std::string, VolumeState>;

// Makes the static volumes those of the configuration. Returns true if it removed one.
bool configure_static_volumes(VolumeStates& states, const agentconfig::Client& client);

// Returns why the volume is unavailable, or "". `node` is its node's ID, for the advice.
std::string judge_volume(const std::string& key, const VolumeState& state, const Result<ProbedVolume>& probed,
                         const std::string& node);

// Updates the state from a probe. Returns true if a stored field has changed.
bool note_probe(VolumeState& state, const ProbedVolume& probed, int64_t now_ns);
// Makes the probed file system the expected one, and ends the volume's warning and its tests of automounts.
void accept_file_system(VolumeState& state, const ProbedVolume& probed);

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
