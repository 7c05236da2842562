// SPDX-License-Identifier: Apache-2.0
#include "agent/agent_files.h"

#include <algorithm>
#include <filesystem>

#include "agent/common/client_config.h"
#include "agent/probe/volume_probe.h"
#include "base/files.h"
#include "base/hidden_paths.h"
#include "base/log.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

// Returns whether `path` is a directory that tasks need, and that is therefore never hidden. With `-config
// /etc`, for example, only the files that the agent loads are hidden.
bool is_system_directory(const std::string& path) {
    std::error_code missing;
    for (const char* dir : {"/", "/etc", "/usr", "/usr/local", "/usr/local/etc"})
        if (std::filesystem::equivalent(path, dir, missing)) return true;
    return false;
}

// Collects the strings under `key` in a free-form block, at any depth.
void collect_strings(const model::MapValue& block, std::string_view key, std::vector<std::string>& out) {
    for (const auto& [name, value] : block.fields()) {
        if (name == key) out.push_back(value.string_value());
        collect_strings(value.map_value(), key, out);
        for (const auto& item : value.list_value().values()) collect_strings(item.map_value(), key, out);
    }
}

// Adds a directory that may be on a file server, whose outage must not block the agent or unrelated tasks.
void add_storage_directory(const std::string& dir, const std::string& state_dir,
                           std::vector<std::string>& paths) {
    std::error_code error;
    const std::string absolute = std::filesystem::absolute(dir, error).lexically_normal();
    if (error) return;
    const auto add = [&](const std::string& path) {
        if (std::ranges::count(paths, path) == 0) paths.push_back(path);
    };
    const auto resolved = resolve_if_responsive(absolute);
    if (!resolved || !is_system_directory(*resolved))
        add(resolved.value_or(absolute) + std::string(kResolvedDirectory));
    if (resolved) return;
    for (const auto& earlier : read_hidden_paths(state_dir).value_or(std::vector<std::string>()))
        if (earlier.ends_with(kResolvedDirectory)) add(earlier);
}

}  // namespace

std::vector<std::string> with_data_root(std::vector<std::string> paths,
                                        const agentconfig::AgentConfig& config) {
    for (const auto& plugin : config.plugin())
        if (plugin.name().ends_with("oci") || plugin.name().ends_with("microvm"))
            collect_strings(plugin.config(), "data_root", paths);
    return paths;
}

Status hide_agent_files(const agentconfig::AgentConfig& config, const std::string& data_dir,
                        std::vector<std::string> config_paths) {
    agentconfig::Client client = config.client();
    complete_directories(client, data_dir);
    const auto& server = config.server();
    auto paths = with_data_root(std::move(config_paths), config);
    // /etc/drover.d is always hidden: it holds keys even if -config names only one file in it.
    paths.insert(paths.end(), {"/etc/drover.d", data_dir, data_dir + "/server", server.data_dir(),
                               client.state_dir(), client.alloc_dir(), client.alloc_mounts_dir(),
                               config.log_file(), config.tls().key_file(), server.log().key_file(),
                               server.backup().passphrase_file(), server.backup().vault_token_file()});
    for (const auto& consul : config.consul()) paths.push_back(consul.key_file());
    for (const auto& vault : config.vault()) paths.push_back(vault.key_file());
    for (const auto& sink : config.audit().sink()) paths.push_back(sink.path());
    for (const auto& keyring : config.keyring()) collect_strings(keyring.settings(), "tls_client_key", paths);
    for (const auto& plugin : config.plugin())  // auth.config holds registry credentials
        if (plugin.name().ends_with("docker") || plugin.name().ends_with("oci") ||
            plugin.name().ends_with("microvm"))
            collect_strings(plugin.config(), "config", paths);

    std::erase_if(paths, [](const std::string& path) { return path.empty() || is_system_directory(path); });
    for (std::string& path : paths) {
        std::error_code error;
        const auto absolute = std::filesystem::absolute(path, error);
        if (error) return Error::from_errno("resolve " + path, error.value());
        path = absolute;
        if (path.ends_with(kResolvedDirectory)) path.pop_back();
    }
    for (const auto& dir : {client.host_volumes_dir(), server.backup().directory()})
        if (!dir.empty()) add_storage_directory(dir, task_state_dir(client), paths);
    return write_hidden_paths(task_state_dir(client), paths);
}

Status check_dev_directories(const ClientOptions& options, const agentconfig::Client& client) {
    for (const std::string& dir : {client.state_dir(), client.alloc_dir()})
        if (options.dev && !(options.lock && starts_with(dir, options.data_dir + "/")) &&
            !list_dir(dir).value_or(std::vector<std::string>()).empty())
            return make_error(Code::FailedPrecondition, "{} is not empty; -dev would remove it when it ends",
                              dir);
    return {};
}

void remove_dev_directories(const agentconfig::Client& client) {
    for (const auto& path : {client.alloc_dir(), client.state_dir()})
        if (auto status = remove_tree(path); !status) log::warn("client", status.error().message());
}

}  // namespace drover::agent
