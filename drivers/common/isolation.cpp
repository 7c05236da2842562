// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/isolation.h"

#include <array>
#include <charconv>

#include "base/isolation_rules.h"

namespace drover::drivers {
namespace {

std::string scalar_text(const sdk::Value& value) {
    if (const auto* text = value.as_string()) return *text;
    if (const auto* number = value.as_int()) return std::to_string(*number);
    return value.as_bool() && *value.as_bool() ? "true" : "";
}

Status check_option(Isolation level, std::string_view driver, const std::string& key,
                    const sdk::Value& value) {
    if (const auto* list = value.as_list())
        for (const auto& item : *list) DROVER_CHECK(check_option(level, driver, key, item));
    if (const auto* map = value.as_map())
        for (const auto& [name, item] : *map)
            DROVER_CHECK(
                check_option(level, driver, key.empty() ? name : fmt::format("{}.{}", key, name), item));
    auto refusal = refuse_option(level, driver, key, scalar_text(value));
    return refusal.empty() ? Status() : Error(Code::PermissionDenied, std::move(refusal));
}

// CVE-2025-31133, CVE-2025-52565 and CVE-2025-52881 were fixed in 1.2.8, 1.3.3 and 1.4.0-rc.3.
bool is_unpatched_runc(std::string_view version) {
    using Version = std::array<int, 3>;
    if (version.starts_with('v')) version.remove_prefix(1);
    Version found{};
    for (int& part : found) {
        const auto [end, error] = std::from_chars(version.data(), version.data() + version.size(), part);
        version.remove_prefix(static_cast<size_t>(end - version.data()));
        if (error != std::errc() || (&part != &found.back() && !version.starts_with('.'))) return false;
        if (!version.empty()) version.remove_prefix(1);
    }
    if (found == Version{1, 4, 0}) return version.starts_with("rc.1") || version.starts_with("rc.2");
    return found < Version{1, 2, 8} || (found >= Version{1, 3, 0} && found < Version{1, 3, 3});
}

}  // namespace

Status check_isolated_options(const sdk::TaskConfig& task, std::string_view driver,
                              const sdk::Value& config) {
    return check_option(task.isolation, driver, "", config);
}

void report_unpatched_runc(std::string_view driver, std::string_view version,
                           std::map<std::string, sdk::Attribute>& attributes) {
    // An empty value removes the attribute after an upgrade.
    attributes[fmt::format("driver.{}.runtime.unpatched", driver)] = {
        is_unpatched_runc(version) ? fmt::format("runc {}", version) : std::string(), ""};
}

}  // namespace drover::drivers
