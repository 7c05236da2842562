// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/volumes/volume_states.h"

#include <cstdlib>
#include <filesystem>
#include <tuple>

#include "agent/probe/file_systems.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr const char* kVolumeStatesFile = "/volume-file-systems.json";
constexpr int64_t kReplacedWarningNs = 24 * kHour;

std::string directory_prefix(const std::string& path) {
    return std::filesystem::path(path + "/").lexically_normal();
}

// The texts have the form "TYPE[ SOURCE][[/SUBDIRECTORY]] at /MOUNT_POINT", except that of the root file
// system. A bind mount of a bare mount point has another subdirectory. A local file system where autofs or a
// file server belongs is the one that their mount covers.
bool is_in_same_place(std::string_view one, std::string_view other) {
    const auto place = [](std::string_view text) {
        const auto type = text.substr(0, text.find_first_of(" ["));
        return std::tuple(text.substr(std::min({text.find("[/"), text.find(" at /"), text.size()})),
                          type == "autofs", is_network_file_system(type));
    };
    return one.find(" at /") != std::string_view::npos && place(one) == place(other);
}

bool allows_file_system(const VolumeState& state, const std::string& found) {
    return state.file_system.empty() || state.file_system == found ||
           (state.is_static && state.accept_new_file_system.value_or(state.pin == VolumePin::Unpinned) &&
            is_in_same_place(state.file_system, found));
}

// Prefers the current mounts to the older ones, which may have been deleted since.
bool store_automounts(VolumeState& state, std::vector<std::string> paths) {
    for (const auto& path : state.automounts)
        if (paths.size() < kAutomountsMax && std::ranges::count(paths, path) == 0) paths.push_back(path);
    if (std::ranges::is_permutation(paths, state.automounts)) return false;
    state.automounts = std::move(paths);
    return true;
}

}  // namespace

bool configure_static_volumes(VolumeStates& states, const agentconfig::Client& client) {
    const auto removed = std::erase_if(states, [&](const auto& entry) {
        return entry.second.is_static &&
               std::ranges::count(client.host_volume(), entry.first, &agentconfig::HostVolume::name) == 0;
    });
    for (const auto& volume : client.host_volume()) {
        auto& state = states[volume.name()];
        if (!is_same_path(state.path, volume.path())) state = {};
        state.path = volume.path();
        state.is_static = true;
        if (volume.has_accept_new_file_system())
            state.accept_new_file_system = volume.accept_new_file_system();
    }
    return removed > 0;
}

std::string judge_volume(const std::string& key, const VolumeState& state, const Result<ProbedVolume>& probed,
                         const std::string& node) {
    if (!probed) return valid_utf8(probed.error().message());
    const auto accept = fmt::format("drover node volume accept -node-id {:.8} {}", node, key);
    if (!allows_file_system(state, probed->file_system))
        return fmt::format("expected {}, found {}. Mount it again, or run: {}", state.file_system,
                           probed->file_system, accept);
    if (!probed->automounts_fail || !state.tests_automounts) return "";
    return fmt::format("autofs can no longer mount {}. Check the file server. If they were deleted, run: {}",
                       join(state.automounts, ", "), accept);
}

bool note_probe(VolumeState& state, const ProbedVolume& probed, int64_t now_ns) {
    state.real_path = probed.real_path;
    if (!allows_file_system(state, probed.file_system)) return false;
    if (!probed.automounted.empty()) state.tests_automounts = false;
    const bool has_new_automounts = store_automounts(state, probed.automounted);
    if (state.file_system != probed.file_system) {
        if (!state.file_system.empty()) state.replaced_at_ns = now_ns;
        state.file_system = probed.file_system;
        return true;
    }
    // The clock may also have been set back.
    const bool expired =
        state.replaced_at_ns != 0 && std::abs(now_ns - state.replaced_at_ns) >= kReplacedWarningNs;
    if (expired) state.replaced_at_ns = 0;
    return expired || has_new_automounts;
}

void accept_file_system(VolumeState& state, const ProbedVolume& probed) {
    // The use of the new file system is known from its beginning.
    if (state.pin == VolumePin::Unknown && state.file_system != probed.file_system)
        state.pin = VolumePin::Unpinned;
    state.file_system = probed.file_system;
    state.replaced_at_ns = 0;
    state.automounts.clear();
    state.tests_automounts = false;
}

bool is_same_path(const std::string& one, const std::string& other) {
    return directory_prefix(one) == directory_prefix(other);
}

Status check_volume_root(const VolumeStates& states, const std::string& root, const std::string& id,
                         const std::string& file_system, const std::string& at_startup) {
    const auto depth = [](const std::string& text) {
        return text.size() - std::min(text.size(), text.find(" at /"));
    };
    std::string expected = !states.contains(id) && depth(file_system) < depth(at_startup) ? at_startup : "";
    for (const auto& [key, state] : states) {
        if ((key != id && states.contains(id)) || !is_same_path(state.path, join_path(root, key))) continue;
        if (state.file_system == file_system) return {};
        const bool is_mount_point = state.file_system.ends_with("/" + key);
        if (!is_mount_point && !state.file_system.empty()) expected = state.file_system;
    }
    if (expected.empty()) return {};
    return make_error(Code::FailedPrecondition,
                      "{}: expected {}, found {}. Mount it, and repeat the command with the volume's id. If "
                      "it is lost, run `drover volume delete -force` for its volumes, and restart the agent",
                      root, expected, file_system);
}

Status check_contains_no_volume(const VolumeStates& states, const std::string& id, const std::string& path) {
    const auto own = states.find(id);
    const auto contains = [](const std::string& outer, const std::string& inner) {
        return !outer.empty() && directory_prefix(inner).starts_with(directory_prefix(outer));
    };
    for (const auto& [key, other] : states)
        if (key != id && (contains(path, other.path) ||
                          other.file_system.find("/" + id) != std::string::npos ||  // a bind mount

                          (own != states.end() && contains(own->second.real_path, other.real_path))))
            return make_error(Code::FailedPrecondition,
                              "it contains the host volume {}; remove that one first", key);
    return {};
}

Result<VolumeStates> load_volume_states(const std::string& state_dir) {
    const std::string file = state_dir + kVolumeStatesFile;
    VolumeStates states;
    const auto text = read_file(file);
    if (!text && text.error().code() == Code::NotFound) return states;
    if (!text) return text.error();
    const auto stored = try_parse_json(*text);
    if (!stored.is_object()) return make_error(Code::DataLoss, "{}: expected a JSON object", file);
    for (const auto& [key, entry] : stored.items()) {
        auto& state = states[key];
        state = {text_at(entry, "path"), bool_at(entry, "static"), text_at(entry, "file_system")};
        if (!member_at(entry, "pinned"))
            state.pin = VolumePin::Unknown;
        else if (bool_at(entry, "pinned"))
            state.pin = VolumePin::Pinned;
        state.replaced_at_ns = int_at(entry, "replaced_at_ns");
        state.automounts = strings_at(entry, "automounts");
    }
    return states;
}

Status save_volume_states(const std::string& state_dir, const VolumeStates& states) {
    auto stored = nlohmann::json::object();
    for (const auto& [key, state] : states) {
        auto& entry = stored[key];
        entry = {{"path", state.path}, {"static", state.is_static}, {"file_system", state.file_system}};
        if (state.pin != VolumePin::Unknown) entry["pinned"] = state.pin == VolumePin::Pinned;
        if (state.replaced_at_ns != 0) entry["replaced_at_ns"] = state.replaced_at_ns;
        if (!state.automounts.empty()) entry["automounts"] = state.automounts;
    }
    return write_file_durable(state_dir + kVolumeStatesFile, dump_json(stored, {.indent = 2}) + "\n");
}

}  // namespace drover::agent
