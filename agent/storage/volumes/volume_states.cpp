// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/volumes/volume_states.h"

#include <filesystem>
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr const char* kVolumeStatesFile = "/volume-file-systems.json";

std::string directory_prefix(const std::string& path) {
    return std::filesystem::path(path + "/").lexically_normal();
}

}  // namespace

std::string judge_volume(const std::string& key, const VolumeState& state, const Result<ProbedVolume>& probed,
                         const std::string& node) {
    if (!probed) return valid_utf8(probed.error().message());
    if (state.file_system.empty() || state.file_system == probed->file_system) return "";
    return fmt::format(
        "expected {}, found {}. Mount it again, or run: drover node volume accept -node-id {:.8} {}",
        state.file_system, probed->file_system, node, key);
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
    for (const auto& [key, entry] : stored.items())
        states[key] = {text_at(entry, "path"), bool_at(entry, "static"), text_at(entry, "file_system")};
    return states;
}

Status save_volume_states(const std::string& state_dir, const VolumeStates& states) {
    auto stored = nlohmann::json::object();
    for (const auto& [key, state] : states)
        stored[key] = {{"path", state.path}, {"static", state.is_static}, {"file_system", state.file_system}};
    return write_file_durable(state_dir + kVolumeStatesFile, dump_json(stored, {.indent = 2}) + "\n");
}

}  // namespace drover::agent
