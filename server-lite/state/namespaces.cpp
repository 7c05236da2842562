// SPDX-License-Identifier: Apache-2.0
#include "model/status.h"
#include "server-lite/state/state.h"

namespace drover::server {

QuotaUse::QuotaUse(const model::AllocatedResources& of_one) : allocs(1), sum(model::comparable(of_one)) {
    for (const auto& [name, task] : of_one.tasks()) {
        cores += task.cpu().reserved_cores_size();
        for (const auto& device : task.devices())
            devices[{device.vendor(), device.type(), device.name()}] +=
                device.device_ids_size() * device_parts(device.share());
    }
}

void QuotaUse::add(const QuotaUse& other, int by) {
    allocs += by * other.allocs;
    cores += by * other.cores;
    by > 0 ? sum.add(other.sum) : sum.subtract(other.sum);
    for (const auto& [name, count] : other.devices)
        if ((devices[name] += by * count) == 0) devices.erase(name);
}

bool takes_quota(const AllocRecord& record) {
    return !record.brief.terminal() || held_for_replacement(record);
}

Rows<Namespaces> initial_namespaces() {
    auto first = std::make_shared<model::Namespace>();
    first->set_name(std::string(model::kNamespaceDefault));
    first->set_description("Default shared namespace");
    Rows<Namespaces> out;
    out.put(std::move(first));
    return out;
}

QuotaUse use_of_quota(const State& state, std::string_view quota) {
    QuotaUse out;
    state.namespaces.each_in(Namespaces::ByQuota, quota, [&](const RowPtr<Namespaces>& each) {
        out.add(state.quota_use_of(each->name()));
    });
    return out;
}

std::vector<std::string> namespace_contents(const State& state, std::string_view ns) {
    std::vector<std::string> out;
    const auto note = [&](const auto& table, std::string what, const auto& is_left) {
        bool any = false;
        table.scan_prefix(pair_key(ns, ""), [&](std::string_view, const auto& row) {
            any = is_left(*row);
            return !any;
        });
        if (any) out.push_back(std::move(what));
    };
    note(state.jobs, "non-terminal jobs",
         [](const model::Job& job) { return job.status() != model::kJobStatusDead; });
    if (state.quota_use_of(ns).allocs > 0) out.emplace_back("non-terminal allocations");
    note(state.variables, "variables associated with it", [](const auto&) { return true; });
    note(state.csi_volumes, "CSI volumes associated with it", [](const auto&) { return true; });
    bool volumes = false;
    state.volumes.each(
        [&](std::string_view, const auto& volume) { return !(volumes = volume->namespace_() == ns); });
    if (volumes) out.emplace_back("volumes associated with it");
    return out;
}

}  // namespace drover::server
