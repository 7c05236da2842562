// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/group_view.h"

#include <cmath>

#include "base/strings.h"
#include "model/status.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

template <class Affinities>
void add_affinities(GroupView& view, const Affinities& affinities) {
    for (const auto& affinity : affinities) {
        view.affinities.push_back(&affinity);
        view.affinity_weights += std::abs(affinity.has_weight() ? affinity.weight() : 50);
    }
}

void add_distinct(GroupView& view, const model::Constraint& constraint, bool group_only) {
    if (constraint.operand() == "distinct_hosts" && constraint.r_target() != "false")
        (group_only ? view.distinct_hosts_group : view.distinct_hosts_job) = true;
    if (constraint.operand() == "distinct_property")
        view.properties.push_back(
            {constraint.l_target(), parse_int(constraint.r_target()).value_or(1), group_only, {}});
}

// Counts an allocation of `group` on the node. Adds to `at_limit`, if given, as GroupViews::catch_up() says.
void count_in_view(GroupView& view, const model::Node& node, const std::string& group, int by,
                   std::vector<PropertyValue>* at_limit) {
    const bool same_group = group == view.group->name();
    if (same_group)
        for (auto& spread : view.spreads) spread.count(node, by);
    for (size_t i = 0; i < view.properties.size(); ++i) {
        auto& property = view.properties[i];
        if (property.group_only && !same_group) continue;
        auto value = resolve_target(property.target, node);
        if (!value) continue;
        const int64_t use = property.use[*value] += by;
        if (use <= 0) property.use.erase(*value);
        if (at_limit && std::max(use, use - by) >= property.allowed)
            at_limit->push_back({i, std::move(*value)});
    }
}

}  // namespace

int64_t mhz_per_core(const model::Node& node) {
    const auto& cpu = node.node_resources().cpu();
    return cpu.total_cpu_cores() > 0 ? cpu.cpu_shares() / cpu.total_cpu_cores() : 0;
}

GroupView::GroupView(const State& state, const model::Job& job, const model::TaskGroup& of,
                     const NodeCache& nodes)
    : group(&of),
      feasibility(job, of, &state),
      volumes(state, job, of),
      ask(model::ask_of(of, oversubscribes_memory(state, job))),
      need(model::comparable(ask)),
      devices(state, job, of, need, nodes) {
    add_affinities(*this, job.affinities());
    add_affinities(*this, of.affinities());
    for (const auto& constraint : job.constraints()) add_distinct(*this, constraint, /*group_only=*/false);
    for (const auto& constraint : of.constraints()) add_distinct(*this, constraint, /*group_only=*/true);
    for (const auto& task : of.tasks()) {
        add_affinities(*this, task.affinities());
        cores += task.resources().cores();
        for (const auto& network : task.resources().networks())
            for (const auto& port : network.reserved_ports()) static_ports.push_back(&port);
    }
    for (const auto& network : of.networks())
        for (const auto& port : network.reserved_ports())
            if (!port.ignore_collision()) static_ports.push_back(&port);
    for (const auto* list : {&job.spreads(), &of.spreads()})
        for (const auto& spread : *list) spreads.emplace_back(spread, of.count());
}

GroupView& GroupViews::of(const model::TaskGroup& group) {
    auto& view = views_[group.name()];
    if (view) return *view;
    view = std::make_unique<GroupView>(state_, job_, group, nodes_.cache());
    for (const auto& spread : view->spreads) spread_weights_ += spread.weight();
    if (!view->counts_allocs()) return *view;
    for (const auto& record : nodes_.job_allocs()) {
        if (model::terminal(*record->alloc)) continue;
        if (const auto node = state_.node(record->alloc->node_id()))
            count_in_view(*view, *node, record->alloc->task_group(), 1, nullptr);
    }
    return *view;
}

std::vector<PropertyValue> GroupViews::catch_up(GroupView& view) {
    std::vector<PropertyValue> at_limit;
    if (!view.counts_allocs()) return at_limit;
    for (; view.changes_seen < changes_.size(); ++view.changes_seen) {
        const auto& change = changes_[view.changes_seen];
        count_in_view(view, *change.node, change.group, change.by, &at_limit);
    }
    return at_limit;
}

std::map<std::string, bool> GroupViews::class_eligibility() const {
    std::map<std::string, bool> out;
    for (const auto& [name, view] : views_)
        for (const auto& [computed_class, reason] : view->feasibility.classes())
            out[computed_class] |= reason.empty();
    return out;
}

bool GroupViews::escaped() const {
    for (const auto& [name, view] : views_)
        if (view->feasibility.escaped()) return true;
    return false;
}

}  // namespace drover::server
