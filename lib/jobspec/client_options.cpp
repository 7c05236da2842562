// SPDX-License-Identifier: Apache-2.0
#include "jobspec/client_options.h"

#include <algorithm>
#include <set>

#include "base/clock.h"
#include "base/strings.h"
#include "jobspec/driver_options.h"
#include "proto/agent/config.pb.h"

namespace drover::jobspec {
namespace {

constexpr std::string_view kListOptions[] = {
    "docker.caps.allowlist", "driver.allowlist",     "driver.denylist",      "env.denylist",
    "fingerprint.allowlist", "fingerprint.denylist", "user.checked_drivers", "user.denylist",
};

constexpr std::string_view kHardwareOptions[] = {
    "check.interval", "check.program", "check.timeout", "gpu.visible_devices", "rdma.exclude",
};

std::string current_option_name(const std::string& name) {
    return replace_all(replace_all(name, "whitelist", "allowlist"), "blacklist", "denylist");
}

bool is_list_option(const std::string& name) {
    return std::ranges::count(kListOptions, std::string_view(current_option_name(name))) > 0;
}

// Sorts a comma-separated list and removes duplicates.
std::string normalized_list(const std::string& text) {
    std::set<std::string> entries;
    for (const auto& entry : split(text, ',')) entries.emplace(trim(entry));
    entries.erase("");
    return join({entries.begin(), entries.end()}, ",");
}

// Returns why the option `name` cannot be enforced, or "" if it is enforced or is not security-related.
std::string option_problem(const agentconfig::Client& client, const std::string& name) {
    const auto& options = client.options();
    const auto current = current_option_name(name);
    const auto entries = normalized_list(options.at(name));
    if (name == "gpu.visible_devices" && options.at(name) != "index" && options.at(name) != "uuid")
        return fmt::format(R"(expected "index" or "uuid", found {:?})", options.at(name));
    if (name == "check.program" && !options.at(name).starts_with('/'))
        return fmt::format("expected an absolute path, found {:?}", options.at(name));
    if ((name == "check.interval" || name == "check.timeout") &&
        parse_duration(options.at(name)).value_or(0) < kSecond)
        return fmt::format("expected a duration of at least 1s, found {:?}", options.at(name));
    if (name.starts_with("docker.tls."))
        return "the docker driver does not use TLS; connect it to a unix socket and remove the option";
    if (!current.ends_with("allowlist") && !current.ends_with("denylist")) return "";
    if (!is_list_option(name)) return "drover has no such list; correct the name or remove the option";
    if (current == "docker.caps.allowlist" && entries.empty())
        return "the list is empty; name the capabilities that tasks may have";
    if (current.ends_with("allowlist") && options.contains(current) &&
        normalized_list(options.at(current)) != entries)
        return fmt::format("{} overrides it with other entries; remove one of the two", current);
    return "";
}

}  // namespace

bool is_supported_option(const std::string& name) {
    return is_list_option(name) || std::ranges::count(kHardwareOptions, std::string_view(name)) > 0 ||
           std::ranges::count(kDriverOptions, std::string_view(name), &DriverOption::name) > 0;
}

void normalize_list_options(agentconfig::Client& client) {
    const auto written = client.options();
    for (const auto& [name, value] : written) {
        if (!is_list_option(name)) continue;
        const auto current = current_option_name(name);
        if (name != current && current.ends_with("allowlist") && written.contains(current)) continue;
        auto& list = (*client.mutable_options())[current];
        list = normalized_list(list + "," + value);
    }
}

std::vector<std::string> unenforced_options(const agentconfig::Client& client) {
    std::vector<std::string> problems;
    for (const auto& option : client.options())
        if (const auto problem = option_problem(client, option.first); !problem.empty())
            problems.push_back(fmt::format("client.options {:?}: {}", option.first, problem));
    return problems;
}

}  // namespace drover::jobspec
