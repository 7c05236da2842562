// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place.h"

#include <cmath>
#include <numeric>

#include "base/strings.h"
#include "model/status.h"
#include "server-lite/scheduler/avoided_nodes.h"
#include "server-lite/scheduler/device_match.h"
#include "server-lite/scheduler/fit.h"
#include "server-lite/scheduler/node_cache.h"
#include "server-lite/scheduler/place_inside.h"
#include "server-lite/scheduler/preempt.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {

uint64_t Seeded::next() {
    uint64_t z = (state_ += 0x9e3779b97f4a7c15ull);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
    return z ^ (z >> 31);
}

std::string Seeded::uuid() {
    const uint64_t a = (next() & ~0xf000ull) | 0x4000, b = (next() & ~(3ull << 62)) | (2ull << 62);
    return fmt::format("{:08x}-{:04x}-{:04x}-{:04x}-{:012x}", a >> 32, (a >> 16) & 0xffff, a & 0xffff,
                       b >> 48, b & 0xffffffffffffull);
}

Placer::~Placer() = default;

Placer::Placer(const State& state, const model::Job& job, Seeded& seeded, bool contended, int64_t now)
    : state_(state), job_(job), seeded_(seeded), quota_(state, job), contended_(contended), now_(now) {
    spread_algorithm_ = uses_spread_algorithm(state, job);
    oversubscription_ = oversubscribes_memory(state, job);
    preempts_ = may_preempt(state.config(), job.type());
    const auto& cache = node_cache_ = node_cache_of(state);
    std::vector<bool> taken;  // by kind
    for (const auto& kind : cache->kinds) {
        const auto& node = *kind.sample;
        if (in_pool(job, node)) in_pool_ += kind.nodes;
        taken.push_back(in_pool(job, node) && node_ready(node) && in_datacenters(job, node));
        if (taken.back()) available_by_dc_[node.datacenter()] += kind.nodes;
    }
    std::vector<const NodeCache::Entry*> sorted;
    for (const auto& entry : cache->entries)
        if (taken[entry.kind]) sorted.push_back(&entry);
    // Of nodes that are equally good the first column wins.
    std::vector<size_t> order(sorted.size());
    std::iota(order.begin(), order.end(), 0);
    for (size_t i = order.size(); i > 1; --i) std::swap(order[i - 1], order[seeded.below(i)]);
    by_id_.resize(sorted.size());
    nodes_.reserve(sorted.size());
    columns_.reserve(sorted.size());
    const NodeUsage* idle = &state.usage_of("");
    for (const size_t at : order) {
        const auto& entry = *sorted[at];
        any_gpus_ |= entry.has_gpus;
        by_id_[at] = {entry.id, columns_.size()};
        // The NodeCache's count of owners is in the cache, that of each node is not.
        nodes_.emplace_back(cache, entry.node.get());
        columns_.push_back({nodes_.back(), entry.available, entry.allocs_max, entry.kind,
                            entry.hardware.get(), idle, entry.has_gpus});
        columns_.back().disk_pressure = entry.disk_pressure;
        if (entry.check_fails) columns_.back().closed = kNodeCheckFails;
    }
    auto next = by_id_.begin();
    state.usage.each([&](std::string_view id, const UsagePtr& usage) {
        while (next != by_id_.end() && next->first < id) ++next;
        if (next == by_id_.end() || next->first != id) return;
        auto& column = columns_[next++->second];
        column.usage = usage.get();
        if (column.has_gpus) column.hardware->cache_free_parts(usage);
    });

    existing_ = state.job_allocs(job.namespace_(), job.id());
    for (const auto& node : avoided_nodes(state, job, existing_))
        if (auto* column = column_of(node->id())) column->closed = kNodeAvoided;
    std::map<std::string_view, NodePtr> others;
    for (const auto& record : existing_)
        if (holds_resources(*record) && !column_of(record->alloc->node_id()))
            if (auto node = state.node(record->alloc->node_id())) others.emplace(node->id(), node);
    for (const auto& [id, node] : others) {
        by_id_.emplace_back(id, columns_.size());
        const auto& entry = *std::ranges::lower_bound(cache->entries, id, {}, &NodeCache::Entry::id);
        columns_.push_back(
            {node, entry.available, entry.allocs_max, 0, entry.hardware.get(), &state.usage_of(id)});
    }
    std::inplace_merge(by_id_.begin(), by_id_.begin() + std::ssize(nodes_), by_id_.end());
    for (const auto& record : existing_)
        if (auto* column = holds_resources(*record) ? column_of(record->alloc->node_id()) : nullptr)
            ++column->job_groups[record->alloc->task_group()];
}

Placer::Column* Placer::column_of(std::string_view node_id) {
    const auto at = std::ranges::lower_bound(by_id_, node_id, {}, [](const auto& one) { return one.first; });
    return at == by_id_.end() || at->first != node_id ? nullptr : &columns_[at->second];
}

size_t Placer::index_of(const Column& column) const {
    return static_cast<size_t>(&column - columns_.data());
}

// With all that the plan has done until now.
Placer::GroupView& Placer::view(const model::TaskGroup& group) {
    auto& slot = groups_[group.name()];
    if (!slot) describe(*(slot = std::make_unique<GroupView>(state_, job_, group)));
    GroupView& v = *slot;
    if (v.spreads.empty() && v.properties.empty()) return v;
    for (; v.changes_seen < changes_.size(); ++v.changes_seen) {
        const auto& change = changes_[v.changes_seen];
        count_use(v, *change.node, change.group, change.by);
    }
    return v;
}

void Placer::describe(GroupView& v) {
    const auto& group = *v.group;
    v.ask = model::ask_of(group, oversubscription_);
    v.need = model::comparable(v.ask);
    auto add_affinities = [&](const auto& list) {
        for (const auto& a : list) {
            v.affinities.push_back(&a);
            v.affinity_weights += std::abs(a.has_weight() ? a.weight() : 50);
        }
    };
    auto add_distinct = [&](const auto& constraints, bool group_only) {
        for (const auto& c : constraints) {
            if (c.operand() == "distinct_hosts" && c.r_target() != "false")
                (group_only ? v.distinct_hosts_group : v.distinct_hosts_job) = true;
            if (c.operand() == "distinct_property") {
                auto allowed = parse_int(c.r_target());
                v.properties.push_back({c.l_target(), allowed.value_or(1), group_only, {}});
            }
        }
    };
    describe_hardware(v);
    add_affinities(job_.affinities());
    add_affinities(group.affinities());
    add_distinct(job_.constraints(), false);
    add_distinct(group.constraints(), true);
    for (const auto& task : group.tasks()) {
        add_affinities(task.affinities());
        v.cores += task.resources().cores();
        for (const auto& network : task.resources().networks())
            for (const auto& port : network.reserved_ports())
                v.static_ports.push_back(&port);
    }
    for (const auto& network : group.networks())
        for (const auto& port : network.reserved_ports())
            if (!port.ignore_collision()) v.static_ports.push_back(&port);

    for (const auto* list : {&job_.spreads(), &group.spreads()})
        for (const auto& spread : *list)
            spread_weights_ += v.spreads.emplace_back(spread, group.count()).weight();
    if (v.spreads.empty() && v.properties.empty()) return;
    for (const auto& record : existing_)
        if (const auto node =
                model::terminal(*record->alloc) ? nullptr : state_.node(record->alloc->node_id()))
            count_use(v, *node, record->alloc->task_group(), 1);
}

void Placer::describe_hardware(GroupView& v) const {
    v.hardware = HardwareRequest::of(*v.group);
    v.hardware.tenant = {job_.namespace_(), isolation_of(state_, job_.namespace_()) != Isolation::Privileged};
    for (const auto& task : v.hardware.tasks) v.prefers_numa |= task.numa == HardwareRequest::Numa::Prefer;
    for (auto& wish : v.hardware.device_requests) {
        v.several_devices |= v.hardware.tasks[wish.task].info->resources().devices_size() > 1;
        double weights = 0;
        for (auto& option : wish.options) {
            option.avoids_mps = v.hardware.tenant.isolated;  // its clients share files
            weights = std::max(weights, device_affinity_weight(*option.request));
            v.several_devices |= device_count(*option.request) > 1;
            for (const auto& kind : node_cache_->kinds)
                for (const auto& group : kind.sample->node_resources().devices())
                    if (const int64_t size = device_memory_mb(group);
                        size > 0 && share_of(option, group, size))
                        option.smallest_mb =
                            option.smallest_mb == 0 ? size : std::min(option.smallest_mb, size);
        }
        v.device_weights += weights;
    }
}

// Whether the allocations that `after` lacks had reserved enough disk to end the node's disk pressure.
static bool relieves_disk(const model::Comparable& available, const NodeUsage& before, const NodeUsage& after,
                          const model::Comparable& need) {
    return before.used.disk_mb - after.used.disk_mb >
           need.disk_mb + std::min<int64_t>(available.disk_mb / 16, 2560);
}

Placer::Room Placer::room(const GroupView& v, const Column& column, const NodeUsage& usage,
                          const AllocRecord* updated) const {
    if (!v.volumes.empty() && !(updated && csi_plugin_down(*column.node, *updated->alloc)))
        if (VolumeMatch::Mismatch mismatch; !v.volumes.on(*column.node, usage, &mismatch))
            return {mismatch.reason};
    if (v.volumes.has_volumes() && !updated && v.volumes.fault_on(*column.node)) return {kVolumeFault};
    if (column.disk_pressure && !updated && !relieves_disk(column.available, *column.usage, usage, v.need))
        return {"disk nearly full"};
    if (column.closed && !updated) return {column.closed};
    if (column.allocs_max > 0 && usage.allocs >= column.allocs_max) return {"max allocs"};
    const auto& groups = column.job_groups;
    if (v.distinct_hosts_job && !groups.empty()) return {"distinct_hosts"};
    if (v.distinct_hosts_group && groups.contains(v.group->name())) return {"distinct_hosts"};
    for (const auto& p : v.properties) {
        auto value = resolve_target(p.target, *column.node);
        if (!value) return {fmt::format("missing property \"{}\"", p.target)};
        auto used = p.use.find(*value);
        if (used != p.use.end() && used->second >= p.allowed)
            return {fmt::format("distinct_property: {}={} used by {} allocs", p.target, *value, used->second)};
    }
    // Network, then devices, then capacity, as the ranking iterator meets them.
    if (!v.static_ports.empty()) {
        const auto reserved = reserved_ports(*column.node);
        for (const model::Port* port : v.static_ports) {
            const std::string ip = address_of(*column.node, port->host_network());
            if (ip.empty() || !port_free(usage.ports, reserved, ip, port->value()))
                return {fmt::format("network: reserved port collision {}={}", port->label(), port->value())};
        }
    }
    Room out;
    if (!v.hardware.tasks.empty() && (!updated || v.hardware.device_requests.empty())) {
        out.hardware = choose_hardware(v, column, usage, out.exhausted);
        if (!out.hardware) return out;
    }
    out.exhausted = column.available.exhausted_by(v.added_to(usage, column));
    return out;
}

Placer::Scored Placer::score(const GroupView& v, const Column& column, const NodeUsage& usage) const {
    Scored s;
    Room space = room(v, column, usage);
    s.lacks = std::move(space.exhausted);
    if (!s.lacks.empty()) return s;
    const auto total = v.added_to(usage, column);
    const auto append = [&](double value) {
        s.sum += value;
        ++s.parts;
    };
    s.binpack = spread_algorithm_ ? model::score_spread(column.available, total)
                                  : model::score_binpack(column.available, total);
    if (const auto same = column.job_groups.find(v.group->name()); same != column.job_groups.end()) {
        const auto desired = static_cast<double>(std::max<int64_t>(1, v.group->count()));
        s.anti_affinity = -static_cast<double>(same->second + 1) / desired;
        // Keeping batch allocations apart is not worth stranding GPUs.
        if (any_gpus_ && !spread_algorithm_ && v.hardware.device_requests.empty() &&
            job_.type() == model::kJobTypeBatch)
            s.anti_affinity *= kTieBreakWeight;
    }
    if (!spread_algorithm_ && (column.has_gpus || !v.hardware.device_requests.empty())) {
        append(score_packing(v, column, usage, space, s));
    } else {
        append(s.binpack);
        if (s.anti_affinity != 0) append(s.anti_affinity);
    }
    if (const auto& offer = space.hardware) {
        if (v.device_weights > 0) append(s.devices = offer->matched / v.device_weights);
        if (v.several_devices || offer->locality < 0)
            append(s.locality = static_cast<float>(offer->locality));
        if (v.prefers_numa) append(s.numa = offer->scattered == 0 ? 1 : 0);
        // Each step down a list of wishes costs more than all other parts together can give.
        if (offer->otherwise > 0)
            s.otherwise = -4 * std::pow(3.0f, static_cast<float>(std::min<size_t>(offer->otherwise, 12)));
    }
    if (!v.affinities.empty()) {
        double matched = 0;
        for (const auto* a : v.affinities)
            if (check_affinity(*a, *column.node)) matched += a->has_weight() ? a->weight() : 50;
        append(s.affinity = v.affinity_weights > 0 ? matched / v.affinity_weights : 0);
    }
    s.sum += static_cast<double>(s.otherwise) * s.parts;  // it is added to their mean
    return s;
}

std::map<std::string, bool> Placer::class_eligibility() const {
    std::map<std::string, bool> out;
    for (const auto& [name, v] : groups_)
        for (const auto& [computed_class, reason] : v->feasibility.classes())
            out[computed_class] |= reason.empty();
    return out;
}

bool Placer::escaped() const {
    for (const auto& [name, v] : groups_)
        if (v->feasibility.escaped()) return true;
    return false;
}

}  // namespace drover::server
