// SPDX-License-Identifier: Apache-2.0
#include "cli/namespace/quota_text.h"

#include <cmath>

#include "base/strings.h"
#include "cli/framework/support.h"

namespace drover::cli {
namespace {

// Formats usage and limit as "250 / 1000". A limit of 0 means unlimited.
std::string usage_cell(const std::string& used, int64_t allowed) {
    return fmt::format("{} / {}", used, allowed == 0 ? "inf" : std::to_string(std::max<int64_t>(0, allowed)));
}

using DeviceUsage = google::protobuf::Map<std::string, double>;

Row limit_row(const model::QuotaLimit& limit, const model::QuotaResources* used, const DeviceUsage& exact) {
    const auto& allowed = limit.region_limit();
    const auto cell = [&](int64_t (model::QuotaResources::*of)() const) {
        return usage_cell(used ? std::to_string((used->*of)()) : "-", (allowed.*of)());
    };
    std::vector<std::string> devices;
    for (int i = 0; i < allowed.devices_size(); ++i) {
        const auto& device = allowed.devices(i);
        auto count = used && i < used->devices_size() ? std::to_string(used->devices(i).count()) : "-";
        if (exact.contains(device.name())) count = fmt::format("{:g}", exact.at(device.name()));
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

// On a terminal, each resource has a row, since the columns of limit_row() are too wide.
void add_transposed_rows(const Row& limit, std::vector<Row>& rows) {
    constexpr std::string_view kResources[] = {"cpu (MHz)",       "cores",       "memory (MB)",
                                               "memory_max (MB)", "allocations", "devices"};
    for (size_t i = 0; i < std::size(kResources); ++i)
        if (const auto& usage = limit.at(i + 1); !usage.empty())
            rows.push_back({limit.front(), std::string(kResources[i]), usage});
}

// A table of its own, since scripts read the columns of the main one.
void add_other_rows(const model::QuotaLimit& limit, const model::QuotaResources* used,
                    std::vector<Row>& rows) {
    using Amounts = model::QuotaResources;
    for (const auto& [name, amount] :
         {std::pair("disk (MB)", &Amounts::disk_mb), std::pair("ports", &Amounts::ports),
          std::pair("stored (MB)", &Amounts::stored_mb)})
        if (const int64_t allowed = (limit.region_limit().*amount)(); allowed != 0)
            rows.push_back(
                {limit.region(), name, usage_cell(used ? std::to_string((used->*amount)()) : "-", allowed)});
}

void add_guarantee_rows(const model::QuotaLimit& limit, const model::QuotaResources* used,
                        const DeviceUsage& devices, std::vector<Row>& rows) {
    const auto add = [&](const std::string& resource, auto guaranteed, auto in_use) {
        if (guaranteed == 0) return;
        const auto cell = [&](double amount) {
            return used ? fmt::format("{}", std::round(amount * 1000) / 1000) : "-";
        };
        const auto amount = static_cast<double>(in_use);
        rows.push_back({limit.region(), resource, std::to_string(guaranteed), cell(amount),
                        cell(std::max(0.0, amount - static_cast<double>(guaranteed)))});
    };
    const auto& amounts = used ? *used : model::QuotaResources::default_instance();
    add("cpu", limit.guaranteed().cpu(), amounts.cpu());
    add("cores", limit.guaranteed().cores(), amounts.cores());
    add("memory", limit.guaranteed().memory_mb(), amounts.memory_mb());
    for (const auto& device : limit.guaranteed().devices())
        add(device.name(), device.count(), devices.contains(device.name()) ? devices.at(device.name()) : 0.0);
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
            out.failures[limit.region()] = got.error();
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
    std::vector<Row> guarantees = {{"Region", "Resource", "Guaranteed", "Used", "Borrowed"}};
    std::vector<Row> others = {{"Region", "Resource", "Usage"}};
    for (const auto& limit : quota.limits()) {
        const auto usage = usages.found.find(limit.region());
        const model::QuotaResources* used = nullptr;
        if (usage != usages.found.end())
            if (const auto of = usage->second.used().find(base64_encode(limit.hash()));
                of != usage->second.used().end())
                used = &of->second.region_limit();
        const auto& devices = (used ? usage->second : model::QuotaUsage::default_instance()).devices();
        rows.push_back(limit_row(limit, used, devices));
        if (in.io.columns) add_transposed_rows(rows.back(), others);
        add_guarantee_rows(limit, used, devices, guarantees);
        add_other_rows(limit, used, others);
    }
    std::sort(rows.begin(), rows.end());
    rows.insert(rows.begin(), {"Region", "CPU Usage", "Core Usage", "Memory Usage", "Memory Max Usage",
                               "Allocation Usage", "Device Usage"});
    if (!in.io.columns) in.io.line(table(rows) + (others.size() > 1 ? "\n" : ""));
    if (others.size() > 1) in.io.line(table(others));
    if (guarantees.size() > 1) {
        in.io.line("\n" + in.io.bold("Quota Guarantees"));
        in.io.line(table(guarantees));
    }
    for (const auto& limit : quota.limits())
        if (limit.min_run_time() > 0)
            in.io.line(fmt::format("\nBorrowers in region {} run for at least {}", quoted(limit.region()),
                                   format_duration(limit.min_run_time())));
    if (usages.failures.empty()) return kExitOk;
    in.io.error_line("\nLookup Failures");
    for (const auto& [region, why] : usages.failures)
        fail(in, "  * Failed to retrieve quota usage for region {}: {}", quoted(region), why);
    return kExitError;
}

}  // namespace drover::cli
