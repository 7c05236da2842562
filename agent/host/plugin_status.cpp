// SPDX-License-Identifier: Apache-2.0
// What is shown of plugins and drivers; see plugin_host.h.
#include "agent/host/plugin_status.h"

#include "base/json.h"
#include "base/strings.h"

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

}  // namespace drover::agent
