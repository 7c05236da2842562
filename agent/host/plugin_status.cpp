// SPDX-License-Identifier: Apache-2.0
// What is shown of plugins and drivers; see plugin_host.h.
#include "agent/host/plugin_status.h"

#include "agent/host/device.h"
#include "base/json.h"
#include "base/strings.h"
#include "model/plugin_versions.h"
#include "proto/model/agent_report.pb.h"
#include "proto/model/model.pb.h"

namespace drover::agent {

std::string_view plugin_state_name(PluginState state) {
    switch (state) {
        case PluginState::Starting:
            return "starting";
        case PluginState::Reattaching:
            return "reattaching";
        case PluginState::Healthy:
            return "healthy";
        case PluginState::BackingOff:
            return "backing off";
        case PluginState::Failed:
            return "failed";
        case PluginState::Stopped:
            return "stopped";
    }
    return "unknown";
}

namespace {

// A driver whose process is well may still have nothing to run tasks with.
std::pair<std::string, std::string> state_and_reason(const PluginStatus& plugin,
                                                     const std::vector<DriverStatus>& drivers) {
    if (plugin.state == PluginState::Healthy)
        for (const DriverStatus& driver : drivers)
            if (driver.name == plugin.name && driver.updated_at != 0 && !driver.healthy)
                return {driver.detected ? "unhealthy" : "undetected", driver.description};
    return {std::string(plugin_state_name(plugin.state)), plugin.reason};
}

}  // namespace

Status check_driver_enabled(const PluginHostOptions& options, const std::string& name) {
    if (std::ranges::count(options.driver_denylist, name) > 0)
        return make_error(Code::FailedPrecondition, "driver \"{}\" is in driver.denylist", name);
    if (!options.driver_allowlist.empty() && std::ranges::count(options.driver_allowlist, name) == 0)
        return make_error(Code::FailedPrecondition, "driver \"{}\" is not in driver.allowlist", name);
    return {};
}

bool is_disabled_driver(std::string_view reason) {
    return reason.ends_with(" is in driver.denylist") || reason.ends_with(" is not in driver.allowlist");
}

std::string to_json(const std::vector<PluginStatus>& plugins, const std::vector<DriverStatus>& drivers,
                    const PluginHostOptions& options) {
    nlohmann::json doc{{"Plugins", nlohmann::json::array()}, {"Drivers", nlohmann::json::object()}};
    for (const auto& p : plugins) {
        auto [state, reason] = state_and_reason(p, drivers);
        if (p.state == PluginState::Failed && p.type == "driver" && !check_driver_enabled(options, p.name))
            state = "disabled";
        doc["Plugins"].push_back({{"File", p.file},
                                  {"Name", p.name},
                                  {"Type", p.type},
                                  {"Version", p.version},
                                  {"APIVersion", p.api_version},
                                  {"State", state},
                                  {"Reason", reason},
                                  {"PID", p.pid},
                                  {"Since", format_rfc3339(p.since)},
                                  {"Launches", p.launches},
                                  {"Bundled", p.bundled},
                                  {"Reattached", p.reattached}});
    }
    for (const auto& d : drivers) {
        doc["Drivers"][d.name] = {{"Detected", d.detected},
                                  {"Healthy", d.healthy},
                                  {"HealthDescription", d.description},
                                  {"Attributes", d.attributes},
                                  {"UpdateTime", format_rfc3339(d.updated_at)}};
    }
    return dump_json(doc);
}

void PluginHost::apply(const DriverStatus& status, model::Node& node) {
    // What the driver has withdrawn is no attribute of the node any more.
    if (const auto before = node.drivers().find(status.name); before != node.drivers().end())
        for (const auto& [key, value] : before->second.attributes()) node.mutable_attributes()->erase(key);
    model::DriverInfo info;
    for (const auto& [key, value] : status.attributes) {
        (*info.mutable_attributes())[key] = value;
        (*node.mutable_attributes())[key] = value;
    }
    info.set_detected(status.detected);
    info.set_healthy(status.healthy);
    info.set_health_description(status.description);
    info.set_update_time(status.updated_at);
    info.set_task_config_schema(status.task_config_schema);
    (*node.mutable_drivers())[status.name] = std::move(info);
    const std::string key = "driver." + status.name;
    if (status.detected)
        (*node.mutable_attributes())[key] = "1";
    else
        node.mutable_attributes()->erase(key);
}

void report_plugin_problems(const std::vector<PluginStatus>& plugins,
                            const std::vector<std::shared_ptr<DeviceSource>>& devices,
                            model::NodeReport& report) {
    using Problem = model::NodeReport::PluginProblem;
    constexpr uint64_t kFailuresUntilReported = 3;
    constexpr size_t kReasonBytesMax = 512;
    const auto add = [&](Problem::Kind kind, const std::string& plugin, int64_t since) -> Problem& {
        auto& problem = *report.add_plugin_problems();
        problem.set_kind(kind);
        problem.set_plugin(valid_utf8(plugin));
        problem.set_since(since);
        return problem;
    };
    for (const auto& plugin : plugins) {
        const uint64_t tolerated = plugin.state == PluginState::Failed ? 0 : kFailuresUntilReported - 1;
        if (plugin.failures > tolerated && plugin.state != PluginState::Healthy)
            add(Problem::PLUGIN_FAILING, plugin.name, plugin.failing_since)
                .set_error(valid_utf8(plugin.reason.substr(0, kReasonBytesMax)));
    }
    for (const auto& source : devices)
        if (const int64_t since = source->stats_stale_since())
            add(Problem::STATISTICS_STALE, source->name(), since);
}

void apply_plugin_versions(const PluginVersions& versions, model::Node& node) {
    constexpr size_t kVersionBytesMax = 128;
    auto& attributes = *node.mutable_attributes();
    for (auto it = attributes.begin(); it != attributes.end();)
        it = model::parse_plugin_version_attribute(it->first) ? attributes.erase(it) : std::next(it);
    for (const auto& [type, by_name] : versions)
        for (const auto& [name, version] : by_name)
            attributes[model::plugin_version_attribute(type, name)] =
                version.empty() ? std::string(model::kUnknownPluginVersion)
                                : valid_utf8(version.substr(0, kVersionBytesMax));
}

}  // namespace drover::agent
