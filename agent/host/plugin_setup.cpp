// SPDX-License-Identifier: Apache-2.0
// See the header.
#include "agent/host/plugin_setup.h"

#include <unistd.h>

#include "agent/host/handshake.h"
#include "base/strings.h"
#include "plugin-sdk/wire/driver_wire.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

constexpr size_t kSocketDirMax = 80;  // with "/plugin" and ten digits it still fits a socket address

// "v0.1.0" and "0.1.0" are the same version.
bool same_api_version(std::string_view text) {
    if (starts_with(text, "v")) text.remove_prefix(1);
    return text == std::string_view(sdk::wire::kApiVersion).substr(1);
}

}  // namespace

std::string bundled_plugin_dir_of_this_binary() {
    char path[4096];
    const ssize_t size = ::readlink("/proc/self/exe", path, sizeof path);
    if (size <= 0) return "";
    const std::string exe(path, static_cast<size_t>(size));
    return exe.substr(0, exe.rfind('/')) + "/../lib/drover/plugins";
}

std::map<std::string, std::string> plugin_environment(const PluginHostOptions& options,
                                                      std::map<std::string, std::string> env,
                                                      const std::string& dir) {
    env[std::string(kMagicCookieKey)] = kMagicCookie;
    env["PLUGIN_MIN_PORT"] = "10000";
    env["PLUGIN_MAX_PORT"] = "25000";
    env["PLUGIN_PROTOCOL_VERSIONS"] = "2";
    env["DROVER_TASK_STATE_DIR"] = options.state_dir + "/tasks";
    env["DROVER_CGROUP_PARENT"] = options.cgroup_parent;
    // A socket where only we can look; too long a path leaves it to the plugin (its temporary directory).
    if (dir.size() <= kSocketDirMax) env["PLUGIN_UNIX_SOCKET_DIR"] = dir;
    return env;
}

Result<std::string> negotiate_api_version(const sdk::PluginInfo& info) {
    if (info.name.empty()) return make_error(Code::FailedPrecondition, "the plugin did not report its name");
    if (info.type != sdk::PluginType::Driver && info.type != sdk::PluginType::Device) {
        return make_error(Code::FailedPrecondition, "plugin \"{}\" has the unknown type {}", info.name,
                          static_cast<int>(info.type));
    }
    const auto version = std::find_if(info.api_versions.begin(), info.api_versions.end(), same_api_version);
    if (version == info.api_versions.end()) {
        return make_error(Code::FailedPrecondition,
                          "plugin \"{}\" supports API version {}, but this agent requires {}", info.name,
                          info.api_versions.empty() ? "none" : join(info.api_versions, ", "),
                          sdk::wire::kApiVersion);
    }
    return *version;
}

std::vector<uint64_t> version_numbers(std::string_view text) {
    if (starts_with(text, "v")) text.remove_prefix(1);
    std::vector<uint64_t> out;
    for (const auto& part : split(text.substr(0, text.find_first_of("-+")), '.'))
        out.push_back(parse_uint(part).value_or(0));
    out.resize(3);
    return out;
}

sdk::AgentConfig agent_config(const PluginHostOptions& options) {
    sdk::AgentConfig out;
    out.port_min = options.client_min_port;
    out.port_max = options.client_max_port;
    sdk::Topology& topology = out.topology.emplace();  // also when empty: some drivers expect one
    if (!options.topology) return out;
    for (uint32_t id : options.topology->node_ids()) topology.numa_node_ids.push_back(id);
    const auto& rows = options.topology->distances();
    const bool square =
        std::all_of(rows.begin(), rows.end(), [&](const auto& r) { return r.values_size() == rows.size(); });
    if (square) {
        topology.distance_dimension = static_cast<uint32_t>(rows.size());
        for (const auto& row : rows)
            topology.distances.insert(topology.distances.end(), row.values().begin(), row.values().end());
    }
    for (const auto& core : options.topology->cores()) {
        sdk::CpuCore out_core;
        out_core.socket_id = static_cast<uint32_t>(core.socket_id());
        out_core.node_id = static_cast<uint32_t>(core.node_id());
        out_core.core_id = static_cast<uint32_t>(core.id());
        out_core.grade =
            core.grade() == 0 ? sdk::CpuCore::Grade::Efficiency : sdk::CpuCore::Grade::Performance;
        out_core.disabled = core.disable();
        out_core.base_mhz = core.base_speed();
        out_core.max_mhz = core.max_speed();
        out_core.guess_mhz = core.guess_speed();
        topology.cores.push_back(out_core);
    }
    topology.override_total_mhz = options.topology->override_total_compute();
    topology.override_withheld_mhz = options.topology->override_withold_compute();
    return out;
}

}  // namespace drover::agent
