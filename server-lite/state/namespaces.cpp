// SPDX-License-Identifier: Apache-2.0
#include "base/isolation_rules.h"
#include "model/device_model.h"
#include "model/isolation.h"
#include "model/private_environment.h"
#include "model/status.h"
#include "server-lite/state/state.h"

namespace drover::server {
namespace {

// Returns the change in the count: a whole GPU for its first share, or less one for the end of its last.
int64_t add_share(boost::container::flat_map<uint64_t, int64_t>& gpus, uint64_t key, int64_t parts) {
    const int64_t after = gpus[key] += parts;
    if (after == 0) gpus.erase(key);
    return (after > 0 ? kDeviceParts : 0) - (after > parts ? kDeviceParts : 0);
}

}  // namespace

uint64_t gpu_key(std::string_view node_id, std::string_view device_id) {
    return std::hash<std::string>()(pair_key(node_id, device_id));
}

QuotaUse::QuotaUse(const model::AllocatedResources& of_one, std::string_view node_id)
    : allocs(1), sum(model::comparable(of_one)) {
    ports = of_one.shared().ports_size();
    for (const auto& [name, task] : of_one.tasks()) {
        for (const auto& network : task.networks())
            ports += network.reserved_ports_size() + network.dynamic_ports_size();
        cores += task.cpu().reserved_cores_size();
        for (const auto& device : task.devices()) {
            const DeviceModel kind{device.vendor(), device.type(), device.name()};
            const int64_t parts = device_parts(device.share());
            const bool counts_in_full = parts < kDeviceParts && model::is_accelerator(device);
            for (const auto& id : device.device_ids())
                devices[kind] +=
                    counts_in_full ? add_share(shared_gpus[kind], gpu_key(node_id, id), parts) : parts;
        }
    }
}

void QuotaUse::add(const QuotaUse& other, int by) {
    allocs += by * other.allocs;
    cores += by * other.cores;
    ports += by * other.ports;
    by > 0 ? sum.add(other.sum) : sum.subtract(other.sum);
    for (const auto& [name, gpus] : other.shared_gpus) {
        auto& own = shared_gpus[name];
        int64_t& counted = devices[name];
        for (const auto& [key, parts] : gpus) counted += add_share(own, key, by * parts) - by * kDeviceParts;
        if (own.empty()) shared_gpus.erase(name);
    }
    for (const auto& [name, count] : other.devices)
        if ((devices[name] += by * count) == 0) devices.erase(name);
}

bool QuotaUse::shares(uint64_t gpu) const {
    return std::ranges::any_of(shared_gpus, [gpu](const auto& entry) { return entry.second.contains(gpu); });
}

bool takes_quota(const AllocRecord& record) {
    return !record.brief.terminal() || held_for_replacement(record);
}

Isolation isolation_of(const State& state, std::string_view ns) {
    const auto* found = state.namespaces.find(ns);
    return found ? required_isolation((*found)->isolation()) : Isolation::Privileged;
}

int64_t priority_ceiling(const model::Namespace& ns) {
    if (ns.max_priority() > 0) return ns.max_priority();
    return required_isolation(ns.isolation()) == Isolation::Privileged ? INT64_MAX : kDefaultMaxPriority;
}

std::vector<std::string> isolation_refusals(const model::Namespace& ns, const model::Job& job,
                                            const model::TaskGroup& group) {
    const auto level = required_isolation(ns.isolation());
    auto out = model::isolation_violations(job, group, level, model::mapped_users(ns, group));
    if (const int64_t ceiling = priority_ceiling(ns); job.priority() > ceiling)
        out.push_back(isolation_refusal(
            fmt::format("priority = {}", job.priority()), level,
            fmt::format("use at most {}, or ask an operator to raise the namespace's -max-priority",
                        ceiling)));
    return out;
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

QuotaUse stopping_use_of_quota(const State& state, std::string_view quota) {
    QuotaUse out;
    state.namespaces.each_in(Namespaces::ByQuota, quota, [&](const RowPtr<Namespaces>& each) {
        const auto prefix = pair_key(each->name(), "");
        state.stopping_use.scan_prefix(prefix, [&](std::string_view key, const auto& use) {
            if (!is_gone(state, std::string(key.substr(prefix.size())))) out.add(*use);
            return true;
        });
    });
    return out;
}

int64_t stored_bytes_of_quota(const State& state, std::string_view quota) {
    int64_t out = 0;
    state.namespaces.each_in(Namespaces::ByQuota, quota, [&](const RowPtr<Namespaces>& each) {
        if (const auto* bytes = state.stored_bytes.find(each->name())) out += *bytes;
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
    note(state.variables, "variables associated with it",
         [](const auto& variable) { return !model::is_private_environment_path(variable.meta().path()); });
    note(state.csi_volumes, "CSI volumes associated with it", [](const auto&) { return true; });
    bool volumes = false;
    state.volumes.each(
        [&](std::string_view, const auto& volume) { return !(volumes = volume->namespace_() == ns); });
    if (volumes) out.emplace_back("volumes associated with it");
    return out;
}

}  // namespace drover::server
