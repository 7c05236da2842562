// SPDX-License-Identifier: Apache-2.0
#include "migrate/node/settings.h"

#include <filesystem>
#include <set>

#include "agent/common/client_config.h"
#include "migrate/start/start_check.h"
#include "model/volumes.h"

namespace drover::migrate {
namespace {

using SettingProblems = std::set<std::string>;

std::string parent_dir(const std::string& path) {
    return std::filesystem::path(path).parent_path();
}

bool is_within(const std::string& path, const std::string& dir) {
    const auto resolve = [](const std::string& given) {
        std::error_code error;
        const auto real = std::filesystem::weakly_canonical(given, error);
        return ((error ? std::filesystem::path(given) : real) / "").string();
    };
    return resolve(path).starts_with(resolve(dir));
}

bool has_files(const std::string& dir) {
    const auto names = list_dir(dir);
    return names && !names->empty();
}

void require_dir(std::string_view key, const std::string& found, const std::string& wanted,
                 SettingProblems& problems) {
    if (!is_within(found, wanted) || !is_within(wanted, found))
        problems.insert(fmt::format("set client {{ {} = {:?} }}; it is {:?}", key, wanted, found));
}

void check_task_settings(const NodeContext& node, const model::Task& task, const NomadTask& stored,
                         SettingProblems& problems) {
    const auto& client = node.config.client();
    if (const auto& dir = string_member(stored.config(), "AllocDir"); !dir.empty())
        require_dir("alloc_dir", client.alloc_dir(), parent_dir(valid_utf8(dir)), problems);
    if (!stored.running()) return;
    // Drivers such as exec2 see their directories at ALLOC_MOUNTS_DIR/ALLOC-TASK.
    const auto view =
        parent_dir(valid_utf8(string_member(member(stored.config(), "Env"), "NOMAD_SECRETS_DIR")));
    if (!task.env().contains("NOMAD_SECRETS_DIR") &&
        view.ends_with(fmt::format("/{}-{}", string_member(stored.config(), "AllocID"), task.name())))
        require_dir("alloc_mounts_dir", client.alloc_mounts_dir(), parent_dir(view), problems);
    if (const auto allowed = check_driver_allowed(client, task.driver()); !allowed)
        problems.insert(allowed.error().message());
}

void check_volume_settings(const NodeContext& node, const model::HostVolume& volume,
                           SettingProblems& problems) {
    const auto& client = node.config.client();
    if (volume.plugin_id().empty()) return;
    const auto nomad_default = parent_dir(node.nomad_state_dir) + "/host_volumes";
    if (volume.plugin_id() == model::kMkdirPlugin)
        return require_dir("host_volumes_dir", client.host_volumes_dir(), parent_dir(volume.host_path()),
                           problems);
    // With another directory, the plugin would create a second, empty volume.
    if (has_files(nomad_default) && !has_files(client.host_volumes_dir()))
        require_dir("host_volumes_dir", client.host_volumes_dir(), nomad_default, problems);
    if (!path_exists(join_path(client.host_volume_plugin_dir(), volume.plugin_id())))
        problems.insert(fmt::format("set client.host_volume_plugin_dir to the directory of the plugin {:?}",
                                    volume.plugin_id()));
}

}  // namespace

Status check_node_settings(const NodeContext& node) {
    SettingProblems problems;
    for (const auto& alloc : node.nomad.allocs)
        for (const auto& task : alloc.group().tasks())
            check_task_settings(node, task, alloc.tasks.at(task.name()), problems);
    for (const auto& volume : node.nomad.host_volumes) check_volume_settings(node, volume, problems);

    const auto& client = node.config.client();
    const auto nomad = parent_dir(node.nomad_state_dir);
    if (has_files(nomad + "/plugins") && !has_files(node.config.plugin_dir()))
        problems.insert(fmt::format("set plugin_dir = {:?}", nomad + "/plugins"));
    if (has_files(nomad + "/common_plugins/secrets") && !has_files(client.common_plugin_dir()))
        require_dir("common_plugin_dir", client.common_plugin_dir(), nomad + "/common_plugins", problems);
    if (problems.empty()) return {};
    return make_error(Code::FailedPrecondition,
                      "drover's configuration does not match what Nomad runs:\n  {}",
                      fmt::join(problems, "\n  "));
}

Status check_state_dir_apart(const agentconfig::AgentConfig& config, const std::string& nomad_state_dir) {
    const auto& client = config.client();
    if (is_within(client.state_dir(), nomad_state_dir))
        return make_error(Code::FailedPrecondition,
                          "{} belongs to Nomad; give drover another data_dir (and client.state_dir, if set)",
                          client.state_dir());
    for (const auto& dir :
         {config.data_dir(), config.server().data_dir(), client.alloc_dir(), client.host_volumes_dir()})
        if (!dir.empty() && is_within(dir, client.state_dir()))
            return make_error(Code::FailedPrecondition,
                              "client.state_dir contains {}; give it a directory of its own", dir);
    return {};
}

}  // namespace drover::migrate
