// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_self.h"

#include <thread>

#include "base/clock.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "base/version.h"
#include "daemon/config_json.h"
#include "fingerprint/architecture.h"
#include "ui/page.h"

namespace drover::daemon {

std::string self_config_json(const AgentSettings& settings) {
    const auto& c = settings.config;
    const bool page = c.ui().enabled() && !ui::page_files().empty();
    auto config = redacted_config_json(c);
    config["DataDir"] = settings.data_dir;
    config["LogLevel"] = to_upper(c.log_level());
    config["DevMode"] = settings.dev;
    config["UI"]["Enabled"] = page;
    config["UI"]["ShowCLIHints"] = page && c.ui().show_cli_hints();
    config["ConfigPaths"] = settings.config_files;
    config["Files"] = settings.config_files;
    config["Version"] = {{"Version", kNomadVersion},
                         {"VersionPrerelease", ""},
                         {"VersionMetadata", fmt::format("drover-{}", kVersion)},
                         {"Revision", build_revision},
                         {"BuildDate", nullptr}};
    return dump_json(config);
}

std::map<std::string, std::map<std::string, std::string>> runtime_stats() {
    std::map<std::string, std::string> runtime;
    runtime["arch"] = fingerprint::architecture();
    runtime["kernel.name"] = "linux";
    runtime["cpu_count"] = fmt::format("{}", std::thread::hardware_concurrency());
    runtime["version"] = fmt::format("drover {}", kVersion);
    if (auto status = read_file("/proc/self/status")) {
        for (const std::string& line : split(*status, '\n'))
            if (starts_with(line, "Threads:")) runtime["threads"] = std::string(trim(line.substr(8)));
    }
    return {{"runtime", runtime}};
}

}  // namespace drover::daemon
