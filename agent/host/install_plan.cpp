// SPDX-License-Identifier: Apache-2.0
#include "agent/host/install_plan.h"

#include <algorithm>
#include <filesystem>

#include "agent/host/discover.h"
#include "agent/host/install_probe.h"
#include "agent/host/plugin_status.h"
#include "agent/host/plugin_supervisor.h"
#include "base/files.h"

namespace drover::agent {
namespace {

constexpr size_t kPluginFileNameBytesMax = 128;

std::string file_name_of(const std::string& path) {
    return std::filesystem::path(path).filename();
}

// Returns the plugin that `file_name` is known to provide, or null.
const PluginStatus* provided_by(const std::vector<PluginStatus>& known, const std::string& file_name) {
    const auto found = std::ranges::find_if(known, [&](const PluginStatus& plugin) {
        return !plugin.type.empty() && file_name_of(plugin.file) == file_name;
    });
    return found == known.end() ? nullptr : &*found;
}

}  // namespace

bool is_plugin_file_name(std::string_view name) {
    const auto allowed = [](unsigned char c) { return std::isalnum(c) || c == '_' || c == '-' || c == '.'; };
    return !name.empty() && name.size() <= kPluginFileNameBytesMax && name[0] != '.' &&
           std::ranges::all_of(name, allowed);
}

Result<std::string> choose_plugin_file(const PluginHostOptions& options,
                                       const std::vector<PluginStatus>& known, const std::string& type,
                                       const std::string& name, const std::string& source_name) {
    const auto rank = [](const PluginStatus& p) {
        return std::pair(p.state != PluginState::Failed, !p.bundled);
    };
    const PluginStatus* provider = nullptr;
    for (const auto& plugin : known)
        if (plugin.type == type && plugin.name == name && (!provider || rank(plugin) > rank(*provider)))
            provider = &plugin;
    if (provider) return file_name_of(provider->file);

    const auto usual = fmt::format("drover-{}-{}", type, name);
    if (!is_plugin_file_name(usual) || !is_plugin_file_name(name))
        return make_error(Code::InvalidArgument,
                          "the plugin's name is {:?}; expected letters, digits, \"_\", \"-\" and \".\"",
                          name);
    const std::vector<std::string> names = {source_name, usual, fmt::format("nomad-{}-{}", type, name), name};
    auto found = std::ranges::find_if(
        names, [&](const auto& candidate) { return path_exists(join_path(options.plugin_dir, candidate)); });
    if (found == names.end())
        found = std::ranges::find_if(names, [&](const auto& candidate) {
            return find_plugin_block(options.blocks, plugin_key(candidate)) != nullptr;
        });
    const std::string chosen = found == names.end() ? usual : *found;
    if (const auto* other = provided_by(known, chosen))
        return make_error(Code::FailedPrecondition,
                          "the new file is the {} plugin {:?}, but would replace {}, which is the {} plugin "
                          "{:?}. To install both, give one of the files another name",
                          type, name, other->file, other->type, other->name);
    return chosen;
}

Result<InstallOutcome> plan_install(const PluginDirectory& directory, const InstallRequest& request,
                                    const PluginHostOptions& options, std::vector<PluginStatus> running) {
    if (!is_plugin_file_name(request.file_name))
        return make_error(Code::InvalidArgument, "invalid file name {:?}", request.file_name);
    const auto staged = directory.staged(request.file_name);
    DROVER_CHECK(ChecksumCheck::run(staged, request.sha256));
    const auto* likely_block = find_plugin_block(options.blocks, plugin_key(request.file_name));
    DROVER_TRY(const auto probed,
               probe_plugin(staged, likely_block ? likely_block->args : std::vector<std::string>(),
                            directory.scratch("probe"), options.limits)
                   .context("the file is not a working plugin"));
    if (probed.type == "driver") DROVER_CHECK(check_driver_enabled(options, probed.name));

    if (probed.task_schema && options.check_tasks)
        DROVER_CHECK(options.check_tasks(probed.name, *probed.task_schema));
    auto known = std::move(running);
    for (const auto& pin : list_pins(directory.path())) {
        if (!path_exists(pin.file) || provided_by(known, file_name_of(pin.file))) continue;
        auto& plugin = known.emplace_back();
        plugin.file = pin.file;
        plugin.name = pin.name;
        plugin.type = pin.type;
        plugin.version = pin.version;
    }
    DROVER_TRY(const auto file_name,
               choose_plugin_file(options, known, probed.type, probed.name, request.file_name));
    const auto file = join_path(directory.path(), file_name), key = plugin_key(file_name);
    const auto* block = find_plugin_block(options.blocks, key);
    const auto label = find_plugin_block({{probed.name, {}, nullptr}}, key) ? probed.name : key;
    const auto spec = plugin_spec(options, {file, key, false, block});
    if (const auto valid = PluginSupervisor::encode_config(probed.schema, spec); !valid)
        return make_error(Code::InvalidArgument,
                          "{}\n{} the block plugin {:?} in the agent's configuration, and repeat the command",
                          valid.error().message(), block ? "Correct" : "Add", block ? block->label : label);

    const auto* old = provided_by(known, file_name);
    InstallOutcome outcome;
    outcome.pin = {file, request.sha256, probed.name, probed.type, probed.version, request.source};
    outcome.replaced = old || path_exists(file);
    if (old) outcome.replaced_version = old->version;
    if (!block) outcome.block_label = label;
    return outcome;
}

Result<InstallOutcome> install_without_agent(const PluginDirectory& directory, const InstallRequest& request,
                                             const PluginHostOptions& options) {
    std::vector<PluginStatus> known;  // from the last agent
    const auto records = options.state_dir + "/plugins";
    for (const auto& key : list_dir(records).value_or(std::vector<std::string>()))
        if (const auto record = read_record(join_path(records, key) + "/record.json");
            record && path_exists(join_path(directory.path(), file_name_of(record->file)))) {
            auto& plugin = known.emplace_back();
            plugin.file = record->file;
            plugin.name = record->name;
            plugin.type = record->type;
        }
    DROVER_TRY(auto outcome, plan_install(directory, request, options, std::move(known)));
    DROVER_CHECK(directory.replace(directory.staged(request.file_name), outcome.pin));
    DROVER_CHECK(directory.commit(outcome.pin));
    return outcome;
}

}  // namespace drover::agent
