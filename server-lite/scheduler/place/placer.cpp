// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/placer.h"

#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/scheduler/place/assign.h"
#include "server-lite/scheduler/place/avoided_nodes.h"
#include "server-lite/scheduler/place/node_selector.h"
#include "server-lite/scheduler/place/reserved_capacity.h"
#include "server-lite/scheduler/place/shortage_explainer.h"
#include "server-lite/state/scores.h"

namespace drover::server {
namespace {

// Returns true if the request replaces a member of a gang whose time limit keeps running.
bool keeps_gang_deadline(const model::Job& job, const PlaceRequest& request) {
    const auto* old = request.replaces;
    return old && !request.group->gang().empty() && holds_resources(*old) && !old->brief.server_terminal &&
           model::group_update(*old->job, job, request.group->name()) != model::GroupUpdate::Destructive;
}

// Returns true if the job or the request favours some nodes or devices over others.
bool has_preference(const PlaceRequest& request, const GroupView& group) {
    const bool by_job =
        !group.spreads.empty() || !group.affinities.empty() || group.devices.affinity_weights() > 0;
    return by_job || !request.penalty_nodes.empty() || !request.preferred_node.empty();
}

WorkKind costliest_victim(const PlaceOption& option) {
    WorkKind kind = WorkKind::Requeueable;
    for (const auto& victim : option.victims)
        if (!victim->brief.server_terminal) kind = std::max(kind, standing_of(*victim).kind);
    return kind;
}

}  // namespace

Placer::Placer(const State& state, const model::Job& job, Seeded& seeded, bool contended, int64_t now,
               const FutureStart* future)
    : state_(state),
      job_(job),
      seeded_(seeded),
      quota_(std::make_unique<PlacementQuota>(state, job)),
      nodes_(std::make_unique<CandidateNodes>(state, job, seeded, now, future)),
      groups_(std::make_unique<GroupViews>(state, job, *nodes_)),
      scorer_(std::make_unique<NodeScorer>(state, job, *nodes_, *groups_, now)),
      ranker_(std::make_unique<Ranker>(*nodes_, *scorer_)),
      evictor_(std::make_unique<Evictor>(state, job, *nodes_, *scorer_, *quota_, seeded, now)),
      selector_(std::make_unique<NodeSelector>(*nodes_, *scorer_, *ranker_, *evictor_, seeded, contended)),
      reserved_(std::make_unique<ReservedCapacity>(state, *nodes_, *ranker_, *quota_)) {}

Placer::~Placer() = default;

int64_t Placer::next_reclaim_time() const {
    return evictor_->next_reclaim_time();
}

std::optional<PlaceOption> Placer::select(const PlaceRequest& request, model::AllocationMetric& metric) {
    // What the job's stopped allocations free may be reserved, and a new allocation has a new time limit.
    if (reserved_->is_outdated() && !keeps_gang_deadline(job_, request)) reserved_->withhold();
    auto option = select_node(request, metric);
    // Guaranteed work takes reserved capacity last, so that a job that fits beside it can still start.
    if (!option && reserved_->override_for(request)) option = select_node(request, metric);
    if (option) spare_costly_victims(request, *option, metric);
    // An override ends with the first placement that exceeds the guarantee.
    if (option && reserved_->is_overridden() && quota_->claim(request, *option).empty()) {
        reserved_->withhold();
        option = select_node(request, metric);
    }
    if (option) prefer_counted_gpus(request, *option, metric);
    const auto lacks = fit_quota(request, option, metric);
    if (option && lacks.empty()) return option;
    metric.mutable_quota_exhausted()->Assign(lacks.begin(), lacks.end());
    report_failure(request, metric);
    return std::nullopt;
}

GroupView& Placer::view(const model::TaskGroup& group) {
    GroupView& found = groups_->of(group);
    for (const auto& value : groups_->catch_up(found)) ranker_->invalidate(found, value);
    return found;
}

std::optional<PlaceOption> Placer::select_node(const PlaceRequest& request, model::AllocationMetric& metric) {
    return selector_->select(request, view(*request.group), metric);
}

// Overrides reservations if that makes the eviction cheaper. A reservation only waits longer, whereas these
// victims would lose their work or stop serving.
void Placer::spare_costly_victims(const PlaceRequest& request, PlaceOption& option,
                                  model::AllocationMetric& metric) {
    const WorkKind cost = costliest_victim(option);
    if (cost == WorkKind::Requeueable || !reserved_->override_for(request)) return;
    model::AllocationMetric again;
    auto other = select_node(request, again);
    if (!other || costliest_victim(*other) >= cost || quota_->claim(request, *other).empty())
        return reserved_->withhold();
    option = std::move(*other);
    metric = std::move(again);
}

// A quota counts each GPU that it has a share of.
void Placer::prefer_counted_gpus(const PlaceRequest& request, PlaceOption& option,
                                 model::AllocationMetric& metric) {
    const auto& headroom = quota_->headroom();
    if (headroom.use().shared_gpus.empty()) return;
    const auto needed = quota_->demand(request, &option);
    bool adds_gpu = false;
    for (const auto& [kind, gpus] : needed.placed.shared_gpus)
        for (const auto& [key, parts] : gpus) adds_gpu |= !headroom.use().shares(key);
    if (!adds_gpu) return;
    GroupView& group = view(*request.group);
    // A preference is worth another GPU as long as the quota allows one.
    if (has_preference(request, group) && headroom.lacks(needed).empty()) return;

    group.devices.limit_to_gpus_of(&headroom.use());
    ranker_->with_temporary_ranking([&] {
        model::AllocationMetric again;
        if (auto other = select_node(request, again); other && other->victims.empty()) {
            option = std::move(*other);
            metric = std::move(again);
        }
    });
    group.devices.limit_to_gpus_of(nullptr);
}

std::vector<std::string> Placer::fit_quota(const PlaceRequest& request, std::optional<PlaceOption>& option,
                                           model::AllocationMetric& metric) {
    const auto& headroom = quota_->headroom();
    if (headroom.name().empty()) return {};
    const auto needed = quota_->demand(request, option ? &*option : nullptr);
    auto lacks = headroom.lacks(needed);
    if (lacks.empty()) return {};
    if (!option) {
        // Without a node, the quota is the reason only if no amount of waiting would help.
        if (headroom.never_fits(needed) && request.only_node.empty()) return lacks;
        return {};
    }
    auto without_victims = headroom;
    for (const auto& record : option->victims) without_victims.release(*record);
    if (without_victims.lacks(needed).empty()) return {};
    const auto displaced = evictor_->evict_for_quota(std::move(without_victims), needed, option->victims);
    if (displaced.empty()) return lacks;
    if (!option->victims.empty()) {  // the displaced allocations may free enough capacity to spare these
        for (const auto& record : displaced) stopped(*record);
        model::AllocationMetric again;
        if (auto other = select_node(request, again);
            other && other->victims.empty() && headroom.lacks(quota_->demand(request, &*other)).empty()) {
            option = std::move(other);
            metric = std::move(again);
        }
        for (const auto& record : displaced) restored(*record);
    }
    for (const auto& record : displaced) option->reclaims |= evictor_->needs_claim(*record);
    option->victims.insert(option->victims.end(), displaced.begin(), displaced.end());
    return {};
}

void Placer::report_failure(const PlaceRequest& request, model::AllocationMetric& metric) {
    // The metrics go into the evaluation, which stores scores in their unpacked form.
    unpack_scores(metric);
    metric.clear_gpu_fragmentation();
    if (metric.nodes_exhausted() > 0)
        for (const auto& task : request.group->tasks()) {
            auto& asked = (*metric.mutable_resources_exhausted())[task.name()];
            asked.set_cpu(task.resources().cpu());
            asked.set_memory_mb(task.resources().memory_mb());
        }
    if (metric.quota_exhausted_size() > 0) return;  // the quota message explains it; the nodes have capacity

    GroupView& group = view(*request.group);
    ShortageExplainer explainer(state_, job_, group, *nodes_, *evictor_);
    if (request.only_node.empty()) {
        for (size_t at = 0; at < nodes_->size(); ++at)
            explainer.examine((*nodes_)[at], ranker_->score(at).misfit);
    } else if (const auto* node = nodes_->find(request.only_node); node && nodes_->is_eligible(*node)) {
        explainer.examine(*node, scorer_->score_if_feasible(group, *node).misfit);
    }
    explainer.put(metric);
}

void Placer::stopped(const AllocRecord& record) {
    quota_->headroom().release(record);
    count_stop(record, -1);
}

void Placer::restored(const AllocRecord& record) {
    quota_->headroom().restore(record);
    count_stop(record, 1);
}

void Placer::placed(const model::Allocation& alloc) {
    quota_->headroom().add(alloc);
    count_usage(alloc, 1);
}

void Placer::withdrawn(const model::Allocation& alloc) {
    quota_->headroom().add(alloc, -1);
    if (!state_.quotas.empty()) evictor_->invalidate_all();  // evictions depend on the quota's usage
    count_usage(alloc, -1);
}

void Placer::count_stop(const AllocRecord& record, int by) {
    reserved_->count_stop(record.alloc->id(), by);
    evictor_->count_against_guarantee(record, by);
    if (!holds_resources(record)) return;
    count_usage(*record.alloc, by);
    const bool own = record.brief.job_id == job_.id() && record.brief.ns == job_.namespace_();
    if (const auto* node = own ? nodes_->find(record.brief.node_id) : nullptr)
        reserved_->mark_outdated(nodes_->index_of(*node));
}

void Placer::count_usage(const model::Allocation& alloc, int by) {
    if (nodes_->vacated().contains(alloc.id())) return;
    auto* node = nodes_->find(alloc.node_id());
    if (node) {
        (by > 0 ? add_usage : subtract_usage)(node->change_usage(), alloc);
        reserved_->count_usage(nodes_->index_of(*node), alloc, by);
        ranker_->invalidate(nodes_->index_of(*node));
    }
    const bool own = alloc.job_id() == job_.id() && alloc.namespace_() == job_.namespace_();
    if (!own) return evictor_->count_evicted(alloc, by);
    if (node) {
        const int64_t left = node->job_groups[alloc.task_group()] += by;
        if (left <= 0) node->job_groups.erase(alloc.task_group());
    }
    // Allocations on a draining or down node still count for spread and distinct_property.
    if (auto host = node ? node->node : state_.node(alloc.node_id()))
        groups_->count(std::move(host), alloc.task_group(), by);
}

void Placer::vacate(const AllocRecord& record) {
    count_usage(*record.alloc, -1);
    evictor_->count_against_guarantee(record, -1);
    nodes_->mark_vacated(record.alloc->id());
}

void Placer::vacate_quota(const std::vector<AllocEnding>& endings, int64_t time) {
    quota_->headroom().vacate_stopping();
    for (const auto& [end, record] : endings)
        if (end.time <= time) quota_->headroom().vacate(*record);
}

void Placer::respect(const Reservations& reservations, int64_t start) {
    if (reservations.empty()) return;
    const RunWindow window{start, time_limit_of(job_)};
    quota_->headroom().respect(reservations, window);
    reserved_->respect(reservations, window);
}

void Placer::set_covered_since(int64_t time) {
    evictor_->set_covered_since(time);
}

bool Placer::is_covered(const PlaceRequest& request, const PlaceOption& option) const {
    return quota_->headroom().covers(quota_->demand(request, &option));
}

void Placer::keep_capacity(const model::Allocation& on_node,
                           const std::optional<model::Allocation>& in_quota) {
    if (in_quota && quota_name_of(state_, on_node.namespace_()) == quota()) quota_->headroom().add(*in_quota);
    if (auto* node = nodes_->find(on_node.node_id())) add_usage(node->change_usage(), on_node);
}

void Placer::confine(const std::vector<size_t>& members, std::string reason) {
    ranker_->confine(members, std::move(reason));
}

void Placer::set_avoided(std::string_view node_id, bool avoided) {
    auto* node = nodes_->find(node_id);
    if (!node || (node->closed && node->closed != &kNodeAvoided[0])) return;
    node->closed = avoided ? &kNodeAvoided[0] : nullptr;
    ranker_->invalidate(nodes_->index_of(*node));
}

std::vector<int64_t> Placer::capacity(const model::TaskGroup& group, const std::vector<std::string>& names,
                                      bool preempting) {
    GroupView& needs = view(group);
    const PlaceRequest request{.group = &group};
    const bool overrides = preempting && reserved_->override_for(request);
    std::vector<int64_t> out(nodes_->size());
    // Choosing GPUs is slow, so idle GPU nodes with the same devices and capacity share one estimate.
    const bool idle_alike = scores_idle_nodes_alike(needs);
    std::map<std::tuple<size_t, size_t, int64_t, int64_t, int64_t, int64_t>, size_t> first_idle;
    for (size_t at = 0; at < nodes_->size(); ++at) {
        const auto& node = (*nodes_)[at];
        if (!needs.feasibility.reason(*node.node).empty()) continue;
        if (idle_alike && node.has_gpus && needs.feasibility.same_for_a_kind() && is_idle(node)) {
            const auto& has = node.available;
            const auto [first, is_first] = first_idle.try_emplace(
                {node.kind, node.hardware->layout_hash, has.cpu, has.memory_mb, has.disk_mb, node.allocs_max},
                at);
            out[at] = out[first->second];
            if (!is_first) continue;
        }
        std::optional<NodeUsage> changed;  // full nodes need no copy
        const auto edit = [&]() -> NodeUsage& { return changed ? *changed : changed.emplace(*node.usage); };
        if (preempting)
            for (const auto& victim : evictor_->candidates_on(node, quota_->claim(request, *node.node)))
                for (const auto& record : victim->on(node.id())) subtract_usage(edit(), *record->alloc);
        for (const auto& name : names) {
            needs.volumes.set_name(name);
            const NodeUsage& usage = changed ? *changed : *node.usage;
            std::optional<PlaceOption> option;
            if (!check_fit(needs, node, usage).misfit) assign_resources(needs, node, usage, seeded_, option);
            if (!option) {
                if (needs.volumes.by_name()) continue;  // another name's volumes may be on this node
                break;
            }
            ++out[at];
            if (needs.distinct_hosts_job || needs.distinct_hosts_group) break;
            model::Allocation alloc;
            alloc.set_namespace_(job_.namespace_());
            *alloc.mutable_allocated_resources() = std::move(option->resources);
            add_usage(edit(), alloc);
        }
    }
    if (overrides) reserved_->withhold();
    return out;
}

bool Placer::fits(const PlaceRequest& request, const model::Node& node) {
    const auto* candidate = nodes_->find(node.id());
    if (!candidate || !nodes_->is_eligible(*candidate)) return false;
    GroupView& group = view(*request.group);
    group.volumes.set_name(request.name);
    return group.feasibility.reason(node).empty() && !check_fit(group, *candidate, *candidate->usage).misfit;
}

bool Placer::suits(const model::TaskGroup& group, const model::Node& node, const AllocRecord& record) {
    if (!in_pool(job_, node) || !in_datacenters(job_, node)) return false;
    auto& feasibility = view(group).feasibility;
    if (feasibility.reason(node).empty()) return true;
    const auto& before = *record.job;
    return model::group_update(before, job_, group.name()) == model::GroupUpdate::InPlace &&
           feasibility.allows_update(node,
                                     GroupFeasibility(before, *model::find_group(before, group.name())));
}

AllocSet Placer::staying(const model::TaskGroup& group, const std::vector<AllocPtr>& records) {
    GroupView& needs = view(group);
    for (const auto& record : records) stopped(*record);
    AllocSet out;
    for (const auto& record : records) {
        const auto* node = nodes_->find(record->alloc->node_id());
        needs.volumes.set_name(record->alloc->name());
        if (!node || !suits(group, *node->node, *record) || !fits_in_place(needs, *node, *record)) continue;
        restored(*record);
        out.emplace(record->alloc->id(), record);
    }
    // Allocations that cannot stay keep running until their replacements are placed, so count their resources
    // as used again.
    for (const auto& record : records)
        if (!out.contains(record->alloc->id())) restored(*record);
    return out;
}

bool Placer::fits_in_place(const GroupView& group, const CandidateNode& node,
                           const AllocRecord& record) const {
    if (!check_fit(group, node, *node.usage, &record).misfit) return true;
    // Preempted and lost allocations overfill a node until they have stopped. That displaces nobody.
    NodeUsage lasting = *node.usage;
    if (model::runs_to_completion(job_.type())) {  // nor does capacity that is kept for replicas
        lasting = state_.usage_of(node.id());
        subtract_usage(lasting, *record.alloc);
    }
    for (const auto& other : state_.node_allocs(node.id()))
        if (other->brief.server_terminal && holds_resources(*other)) subtract_usage(lasting, *other->alloc);
    return !check_fit(group, node, lasting, &record).misfit;
}

bool Placer::may_evict() const {
    return evictor_->enabled();
}

std::map<std::string, bool> Placer::class_eligibility() const {
    return groups_->class_eligibility();
}

bool Placer::escaped() const {
    return groups_->escaped();
}

const std::string& Placer::quota() const {
    return quota_->headroom().name();
}

bool Placer::has_guarantee() const {
    return quota_->headroom().has_guarantee();
}

const std::vector<NodePtr>& Placer::nodes() const {
    return nodes_->eligible();
}

}  // namespace drover::server
