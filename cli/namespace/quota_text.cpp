// SPDX-License-Identifier: Apache-2.0
#include "cli/namespace/quota_text.h"

#include "base/strings.h"

namespace drover::cli {
namespace {

// "250 / 1000"; "-" for what is not known.
std::string used_of(const std::string& used, int64_t allowed) {
    return fmt::format("{} / {}", used, allowed == 0 ? "inf" : std::to_string(std::max<int64_t>(0, allowed)));
}

Row limit_row(const model::QuotaLimit& limit, const model::QuotaResources* used) {
    const auto& allowed = limit.region_limit();
    const auto cell = [&](int64_t (model::QuotaResources::*of)() const) {
        return used_of(used ? std::to_string((used->*of)()) : "-", (allowed.*of)());
    };
    std::vector<std::string> devices;
    for (int i = 0; i < allowed.devices_size(); ++i) {
        const auto& device = allowed.devices(i);
        const auto count = used && i < used->devices_size() ? std::to_string(used->devices(i).count()) : "-";
        devices.push_back(fmt::format("{} {} / {}", device.name(), count, device.count()));
    }
    return {limit.region(),
            cell(&model::QuotaResources::cpu),
            cell(&model::QuotaResources::cores),
            cell(&model::QuotaResources::memory_mb),
            cell(&model::QuotaResources::memory_max_mb),
            cell(&model::QuotaResources::allocations),
            join(devices, ", ")};
}

}  // namespace

QuotaUsages usages_of(api::Client& client, const model::QuotaSpec& quota) {
    QuotaUsages out;
    for (const auto& limit : quota.limits()) {
        model::QuotaUsage usage;
        const auto got = client.get_message("/v1/quota/usage/" + api::escape_segment(quota.name()), usage,
                                            {{"region", limit.region()}});
        if (got)
            out.found[limit.region()] = std::move(usage);
        else
            out.failures[limit.region()] = got.error().message();
    }
    return out;
}

int show_limits(Invocation& in, api::Client& client, const model::QuotaSpec& quota) {
    in.io.line("\n" + in.io.bold("Quota Limits"));
    if (quota.limits().empty()) {
        in.io.line("No quota limits defined");
        return kExitOk;
    }
    const auto usages = usages_of(client, quota);
    std::vector<Row> rows;
    for (const auto& limit : quota.limits()) {
        const auto usage = usages.found.find(limit.region());
        const model::QuotaResources* used = nullptr;
        if (usage != usages.found.end())
            if (const auto of = usage->second.used().find(base64_encode(limit.hash()));
                of != usage->second.used().end())
                used = &of->second.region_limit();
        rows.push_back(limit_row(limit, used));
    }
    std::sort(rows.begin(), rows.end());
    rows.insert(rows.begin(), {"Region", "CPU Usage", "Core Usage", "Memory Usage", "Memory Max Usage",
                               "Allocation Usage", "Device Usage"});
    in.io.line(table(rows));
    if (usages.failures.empty()) return kExitOk;
    in.io.error_line("\nLookup Failures");
    for (const auto& [region, why] : usages.failures)
        in.io.error_line(
            fmt::format("  * Failed to retrieve quota usage for region {}: {}", quoted(region), why));
    return kExitError;
}

}  // namespace drover::cli
