// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/gpu_view.h"

#include "model/gangs.h"
#include "model/node_conditions.h"
#include "model/status.h"

namespace drover::server::sim::generated {

namespace {

Unit::Kind unit_kind(const model::Job& job, const model::TaskGroup& group) {
    if (job.type() == model::kJobTypeSystem) return Unit::Kind::System;
    if (job.type() == model::kJobTypeService) return Unit::Kind::Service;
    const bool requeues = job.type() == model::kJobTypeBatch && (!group.has_requeue() || group.requeue());
    return requeues ? Unit::Kind::Requeueable : Unit::Kind::NotRequeueable;
}

bool overlap(const Gpus& one, const Gpus& other) {
    return std::ranges::any_of(one, [&](const std::string& gpu) { return other.contains(gpu); });
}

bool restricts_nodes(const model::Constraint& constraint) {
    return constraint.l_target() == "${node.unique.name}" || constraint.operand() == "distinct_hosts";
}

// Returns true if the GPUs of an ended replica may be kept for its replacement or a rollback.
bool may_keep_gpus(const State& state, const AllocRecord& record) {
    const auto& alloc = record.brief;
    if (model::runs_to_completion(record.job->type())) return false;
    if (alloc.client_status == model::kAllocClientFailed && !alloc.over) return true;
    const auto deployment = state.latest_deployment(alloc.ns, alloc.job_id);
    return alloc.stop_reason == model::STOP_UPDATING && deployment &&
           deployment->status() != model::kDeploymentSuccessful;
}

// Returns true if the job may wait for something other than capacity.
bool may_be_held_back(const State& state, const model::Job& job) {
    const auto deployment = state.latest_deployment(job.namespace_(), job.id());
    const bool is_halted = deployment && (deployment->status() == model::kDeploymentFailed ||
                                          deployment->status() == model::kDeploymentPaused);
    const auto& group = job.task_groups(0);
    const auto affects_placement = [&](const AllocPtr& record) {
        const auto status = record->brief.client_status;
        return status == model::kAllocClientFailed || status == model::kAllocClientLost ||
               status == model::kAllocClientUnknown ||
               (!group.gang().empty() && !record->brief.client_terminal);
    };
    return is_halted || group.has_max_concurrent() ||
           state.summary(job.namespace_(), job.id())->has_controls() ||
           std::ranges::any_of(state.job_allocs(job.namespace_(), job.id()), affects_placement);
}

}  // namespace

Gpus gpus_of(const AllocRecord& record) {
    Gpus gpus;
    const auto add = [&](const model::Allocation& alloc) {
        for (const auto& [name, task] : alloc.allocated_resources().tasks())
            for (const auto& device : task.devices())
                for (const auto& id : device.device_ids()) gpus.insert(alloc.node_id() + "/" + id);
    };
    record.brief.over ? add(record.alloc.whole()) : add(*record.alloc);
    return gpus;
}

bool GpuRequest::is_service() const {
    return job->type() == model::kJobTypeService;
}

std::optional<GpuRequest> gpu_request_of(const JobPtr& job) {
    const auto& group = job->task_groups(0);
    const auto& main = group.tasks(0).resources();
    const bool needs_more = main.cores() > 0 || !group.networks().empty() || !group.volumes().empty() ||
                            group.ephemeral_disk().sticky() || group.ephemeral_disk().migrate() ||
                            std::ranges::any_of(job->constraints(), restricts_nodes) ||
                            std::ranges::any_of(group.constraints(), restricts_nodes);
    if (main.devices().empty() || needs_more || job->task_groups_size() > 1 ||
        model::runs_on_every_node(job->type()))
        return std::nullopt;
    GpuRequest request;
    request.job = job;
    request.allocs = group.gang().empty() ? 1 : group.count();
    request.gpus = static_cast<int64_t>(main.devices(0).count());
    request.device = main.devices(0).name();
    request.is_share = !main.devices(0).memory().empty();
    for (const auto& task : group.tasks()) {
        request.cpu += task.resources().cpu();
        request.memory_mb += task.resources().memory_mb();
    }
    return request;
}

GpuView::GpuView(StatePtr of, int64_t at) : state(std::move(of)), time(at) {
    state->allocs.each([&](std::string_view, const AllocPtr& record) { add_alloc(record); });
    state->evals.each([&](std::string_view, const EvalPtr& eval) {
        if (eval->status() == model::kEvalStatusBlocked)
            add_blocked(state->job(eval->namespace_(), eval->job_id()));
    });
    state->nodes.each([&](std::string_view, const NodePtr& node) {
        const bool may_refuse_work = model::closing_condition(*node) || node->maintenance().has_drain_spec();
        if (!node_ready(*node) || may_refuse_work) return;
        auto& open = open_nodes_.emplace_back(OpenNode{node, {}});
        for (const auto& gpu : node->node_resources().devices(0).instances())
            if (gpu.healthy()) open.healthy.insert(node->id() + "/" + gpu.id());
    });
}

void GpuView::add_alloc(const AllocPtr& record) {
    const auto& alloc = record->brief;
    if (!takes_quota(*record)) {
        if (!alloc.client_terminal) stopping_[std::string(alloc.ns)].merge(gpus_of(*record));
        if (!may_keep_gpus(*state, *record)) return;
        kept_[std::string(alloc.ns)].merge(gpus_of(*record));
        kept_on_node_[std::string(alloc.node_id)].add(
            model::comparable(record->alloc.whole().allocated_resources()));
        return;
    }
    auto gpus = gpus_of(*record);
    if (gpus.empty()) return;
    const auto& group = *model::find_group(*record->job, record->alloc.task_group());
    const auto is_together = [](const AllocRecord& one) {
        return model::recovers_together(*one.job, one.alloc.task_group());
    };
    const auto gang = std::ranges::find_if(units, [&](const Unit& other) {
        return other.job().id() == alloc.job_id && is_together(*record) && is_together(*other.allocs[0]);
    });
    auto& unit = gang == units.end() ? units.emplace_back() : *gang;
    unit.kind = unit_kind(*record->job, group);
    unit.allocs.push_back(record);
    unit.gpus.merge(gpus);
    unit.create_index = std::min(unit.create_index, alloc.create_index);
    unit.placed_at = std::max(unit.placed_at, alloc.create_time);
}

void GpuView::add_blocked(const JobPtr& job) {
    if (!job || job->stop() || job->task_groups(0).tasks(0).resources().devices().empty()) return;
    const auto& groups = state->summary(job->namespace_(), job->id())->summary();
    if (std::none_of(groups.begin(), groups.end(), [](const auto& one) { return one.second.queued() > 0; }))
        return;
    blocked[job->id()] = job;
    if (auto request = gpu_request_of(job); request && !may_be_held_back(*state, *job))
        waiters[job->id()] = std::move(*request);
}

TeamQuota GpuView::quota(const std::string& team) const {
    TeamQuota out;
    const auto spec = state->quotas.get(team);
    if (!spec) return out;
    const auto& limit = spec->limits(0);
    for (const auto& gpus : limit.guaranteed().devices()) out.guarantee = static_cast<int64_t>(gpus.count());
    for (const auto& gpus : limit.region_limit().devices()) out.limit = static_cast<int64_t>(gpus.count());
    out.min_run_time = limit.min_run_time();
    return out;
}

const Unit* GpuView::unit_of(std::string_view alloc_id) const {
    for (const auto& unit : units)
        for (const auto& record : unit.allocs)
            if (record->brief.id == alloc_id) return &unit;
    return nullptr;
}

int64_t GpuView::count_gpus(const UnitFilter& counts) const {
    Gpus gpus;
    for (const auto& unit : units)
        if (counts(unit)) gpus.insert(unit.gpus.begin(), unit.gpus.end());
    return std::ssize(gpus);
}

int64_t GpuView::count_stopping_gpus(const std::string& team) const {
    return stopping_.contains(team) ? std::ssize(stopping_.at(team)) : 0;
}

int64_t GpuView::count_kept_gpus(const std::string& team) const {
    return kept_.contains(team) ? std::ssize(kept_.at(team)) : 0;
}

int64_t GpuView::count_usable_gpus() const {
    int64_t count = 0;
    for (const auto& open : open_nodes_) count += std::ssize(open.healthy);
    return count;
}

std::set<const Unit*> GpuView::uncovered(const std::string& team, const UnitFilter& goes_first,
                                         int64_t claimed) const {
    std::vector<const Unit*> sorted;
    for (const auto& unit : units)
        if (unit.team() == team) sorted.push_back(&unit);
    std::ranges::stable_sort(sorted, {}, [&](const Unit* unit) {
        return std::tuple(unit->kind, -unit->job().priority(), unit->create_index, !goes_first(*unit));
    });
    const int64_t room = quota(team).guarantee - claimed;
    Gpus covered;
    std::set<const Unit*> out;
    for (const auto* unit : sorted) {
        auto with_unit = covered;
        with_unit.insert(unit->gpus.begin(), unit->gpus.end());
        if (std::ssize(with_unit) <= room)
            covered = std::move(with_unit);
        else
            out.insert(unit);
    }
    return out;
}

int64_t GpuView::count_gpus_down_to(const Unit& unit) const {
    return count_gpus(
        [&](const Unit& other) { return other.team() == unit.team() && !unit.precedes(other); });
}

bool GpuView::is_covered(const Unit& unit, int64_t claimed) const {
    return count_gpus_down_to(unit) + claimed <= quota(unit.team()).guarantee;
}

bool GpuView::is_uncovered(const Unit& unit) const {
    return uncovered(unit.team(), [&](const Unit& other) { return &other == &unit; }).contains(&unit);
}

bool GpuView::covers(const GpuRequest& request) const {
    const auto& team = request.job->namespace_();
    const int64_t ahead = count_gpus([&](const Unit& unit) {
        const bool can_preempt_it = state->config().preemption_config().batch_scheduler_enabled() &&
                                    unit.job().priority() >= request.job->priority() + 10;
        return unit.team() == team && (!request.is_service() || !unit.is_batch() || can_preempt_it);
    });
    const int64_t kept = request.is_service() ? 0 : count_kept_gpus(team);
    return ahead + kept + request.total_gpus() <= quota(team).guarantee;
}

bool GpuView::is_within_limit(const GpuRequest& request) const {
    const auto& team = request.job->namespace_();
    const int64_t used = count_gpus([&](const Unit& unit) { return unit.team() == team; });
    return used + count_stopping_gpus(team) + count_kept_gpus(team) + request.total_gpus() <=
           quota(team).limit;
}

// Returns the number of allocations for which the node has the model, and free CPU and memory.
int64_t GpuView::room_on(const model::Node& node, const GpuRequest& request) const {
    if (request.device != "gpu" && !request.device.ends_with(node.node_resources().devices(0).name()))
        return 0;
    auto room = model::available(node);
    room.subtract(state->usage_of(node.id()).used);
    if (const auto kept = kept_on_node_.find(node.id()); kept != kept_on_node_.end())
        room.subtract(kept->second);
    return std::min(room.cpu / request.cpu, room.memory_mb / request.memory_mb);
}

bool GpuView::fits(const GpuRequest& request, const GpuCounter& count_available) const {
    NodeList suitable;
    for (const auto& open : open_nodes_)
        if (room_on(*open.node, request) > 0) suitable.push_back(&open);
    if (request.total_gpus() == 1) return count_available(suitable) > 0;
    int64_t allocs = 0;
    for (const auto* open : suitable)
        allocs += std::min(room_on(*open->node, request), count_available({open}) / request.gpus);
    return allocs >= request.allocs;
}

int64_t GpuView::count_gpus_without(const NodeList& nodes, const UnitFilter& ends, bool after_stops) const {
    Gpus available;
    for (const auto* open : nodes) available.insert(open->healthy.begin(), open->healthy.end());
    const auto remove = [&](const Gpus& gpus) {
        for (const auto& gpu : gpus) available.erase(gpu);
    };
    for (const auto& unit : units)
        if (!ends(unit)) remove(unit.gpus);
    if (after_stops) return std::ssize(available);
    for (const auto& [team, gpus] : stopping_) remove(gpus);
    for (const auto& [team, gpus] : kept_) remove(gpus);
    return std::ssize(available);
}

bool GpuView::fits_idle_gpus(const GpuRequest& request) const {
    const auto none = [](const Unit&) { return false; };
    return fits(request, [&](const NodeList& nodes) { return count_gpus_without(nodes, none, false); });
}

bool GpuView::fits_without(const GpuRequest& request, const UnitFilter& ends) const {
    return fits(request, [&](const NodeList& nodes) { return count_gpus_without(nodes, ends, true); });
}

bool GpuView::can_claim(const GpuRequest& request, int64_t now, const UnitFilter& may_take) const {
    if (!covers(request) || !is_within_limit(request)) return false;
    const auto& job = *request.job;
    const auto may_lose = [&](const Unit& unit) {
        const bool yields_to_own_service = request.is_service() && unit.kind == Unit::Kind::Requeueable &&
                                           unit.job().priority() <= job.priority();
        return unit.kind != Unit::Kind::System &&
               (unit.team() != job.namespace_() || yields_to_own_service) &&
               now >= unit.placed_at + quota(unit.team()).min_run_time && (!may_take || may_take(unit));
    };
    return fits(request, [&](const NodeList& nodes) {
        const auto is_candidate = [&](const Unit& unit) {
            return may_lose(unit) && std::ranges::any_of(nodes, [&](const OpenNode* open) {
                       return overlap(unit.gpus, open->healthy);
                   });
        };
        const auto is_victim = [&](const Unit& unit) {
            const int64_t claimed = unit.team() == job.namespace_() ? request.total_gpus() : 0;
            return is_candidate(unit) && uncovered(unit.team(), is_candidate, claimed).contains(&unit);
        };
        return count_gpus_without(nodes, is_victim, false);
    });
}

}  // namespace drover::server::sim::generated
