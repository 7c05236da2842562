// SPDX-License-Identifier: Apache-2.0
#include "server-lite/fsm/state_writer.h"

#include "model/dependencies.h"
#include "model/status.h"
#include "server-lite/fsm/command_rules.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/runs/runs.h"
#include "server-lite/serving/canaries.h"
#include "server-lite/serving/service_replicas.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/log_identity.h"
#include "server-lite/state/request_mix.h"

namespace drover::server {
namespace {

template <class T>
std::shared_ptr<const T> freeze(T&& value) {
    return std::make_shared<const std::decay_t<T>>(std::forward<T>(value));
}

// The counter that a client status stands for; null for none.
int64_t count_of(const model::TaskGroupSummary& s, std::string_view status) {
    if (status == model::kAllocClientPending) return s.starting();
    if (status == model::kAllocClientRunning) return s.running();
    if (status == model::kAllocClientLost) return s.lost();
    if (status == model::kAllocClientUnknown) return s.unknown();
    return 0;
}

void set_count(model::TaskGroupSummary& s, std::string_view status, int64_t value) {
    if (status == model::kAllocClientPending) s.set_starting(value);
    if (status == model::kAllocClientRunning) s.set_running(value);
    if (status == model::kAllocClientLost) s.set_lost(value);
    if (status == model::kAllocClientUnknown) s.set_unknown(value);
}

void add_child(model::JobChildrenSummary& children, std::string_view status, int64_t by) {
    if (status == model::kJobStatusPending) children.set_pending(children.pending() + by);
    if (status == model::kJobStatusRunning) children.set_running(children.running() + by);
    if (status == model::kJobStatusDead) children.set_dead(children.dead() + by);
}

// Whatever its allocations and evaluations do.
bool has_status_by_itself(const model::Job& job) {
    return job.type() == model::kJobTypeSystem || model::is_periodic(job) || model::is_parameterized(job);
}

}  // namespace

StateWriter::StateWriter(State& state, uint64_t index, int64_t time, Changes& changes, std::string_view cause)
    : s_(state),
      rules_(&legacy::rules_for(state)),
      index_(index),
      time_(time),
      changes_(changes),
      cause_(cause) {}

void StateWriter::note(TableId table, std::shared_ptr<const void> before, std::shared_ptr<const void> after) {
    const auto number = static_cast<size_t>(table);
    s_.table_index[number] = index_;
    auto& written = written_[number];
    size_t at = changes_.size();
    if (auto found = written.find(before.get()); before && found != written.end()) {
        at = found->second;
        written.erase(found);
        changes_[at].after = after;
    } else {
        changes_.push_back({index_, table, std::move(before), after, cause_});
    }
    if (after) written.emplace(after.get(), at);
}

// ---- jobs

void StateWriter::put_job(model::Job job, uint32_t versions_kept) {
    const JobId id = {job.namespace_(), job.id()};
    auto& summary = edit_summary(id);
    if (!s_.job(id.first, id.second) || summary.job_id().empty()) {
        summary.Clear();
        summary.set_job_id(id.second);
        summary.set_namespace_(id.first);
        summary.set_create_index(index_);
        summary.mutable_children();
        for (const auto& child : s_.job_children(id.first, id.second))  // of a purged job with its name
            add_child(*summary.mutable_children(), child->status(), 1);
    }
    for (const auto& group : job.task_groups()) (*summary.mutable_summary())[group.name()];

    if (has_status_by_itself(job)) job.set_status(job_status(job));  // or finish() would write it once more
    const auto existing = s_.job(id.first, id.second);
    if (!existing && is_run(job)) attempts_[id];  // creates its results
    if (existing && existing->private_environment().id() != job.private_environment().id())
        remove_private_environment(*existing);
    count_child(job, existing ? existing->status() : "", job.status());
    auto frozen = freeze(std::move(job));
    put<Jobs>(frozen);
    put<Versions>(frozen);
    stale_.insert(id);

    // The newest `versions_kept` stay, besides the newest stable one and those that carry a tag.
    if (versions_kept == 0) return;
    uint32_t seen = 0;
    bool stable_seen = false;
    // So does a version that runs while later ones wait for their dependencies.
    std::set<uint64_t> running;
    if (frozen->type() == model::kJobTypeService && !frozen->dependencies().empty())
        for (const auto& record : s_.job_allocs(id.first, id.second))
            if (!record->brief.server_terminal) running.insert(record->job->version());
    for (const auto& version : s_.job_versions(id.first, id.second)) {
        const bool first_stable =
            version->stable() && !std::exchange(stable_seen, stable_seen || version->stable());
        if (++seen <= versions_kept || first_stable || version->has_version_tag() ||
            running.contains(version->version()))
            continue;
        remove<Versions>(Versions::key(*version));
        remove<Submissions>(Versions::key(*version));
    }
}

void StateWriter::set_job_stable(const std::string& ns, const std::string& id, uint64_t version,
                                 bool stable) {
    auto found = s_.job_version(ns, id, version);
    if (!found || found->stable() == stable) return;
    auto job = *found;
    job.set_stable(stable);
    put_job_version(std::move(job));
}

void StateWriter::put_job_version(model::Job job) {
    job.set_modify_index(index_);
    auto frozen = freeze(std::move(job));
    auto current = s_.job(frozen->namespace_(), frozen->id());
    if (current && current->version() == frozen->version()) put<Jobs>(frozen);
    put<Versions>(frozen);
}

void StateWriter::remove_job(const std::string& ns, const std::string& id) {
    if (const auto job = s_.job(ns, id)) {
        count_child(*job, job->status(), "");
        remove_private_environment(*job);
    }
    remove<Jobs>(job_key(ns, id));
    remove<PeriodicLaunches>(job_key(ns, id));
    remove<Scaling>(job_key(ns, id));
    const auto is_its = [&](const model::HostVolumeClaim& claim) {
        return claim.job_id() == id && claim.namespace_() == ns;
    };
    for (const auto& volume : s_.claimed_volumes(ns, id)) {
        auto freed = *volume;
        auto& claims = *freed.mutable_claims();
        claims.erase(std::remove_if(claims.begin(), claims.end(), is_its), claims.end());
        put<Volumes>(freeze(std::move(freed)));
    }
    for (const auto& version : s_.job_versions(ns, id)) {
        remove<Versions>(Versions::key(*version));
        remove<Submissions>(Versions::key(*version));
    }
    if (const auto* known = summary({ns, id})) unindex_dependencies(s_, *known);
    summaries_.erase({ns, id});
    remove<Summaries>(job_key(ns, id));
    for (const auto& deployment : s_.job_deployments(ns, id)) remove<Deployments>(deployment->id());
    for (const auto& record : s_.job_allocs(ns, id)) put<Allocs>(record);  // wakes blocking queries
    stale_.insert({ns, id});
}

const model::JobSummary* StateWriter::summary(const JobId& id) const {
    if (auto found = summaries_.find(id); found != summaries_.end()) return &found->second;
    return s_.summary(id.first, id.second).get();  // the state holds it
}

model::JobSummary& StateWriter::edit_summary(const JobId& id) {
    auto [found, fresh] = summaries_.try_emplace(id);
    if (auto known = s_.summary(id.first, id.second); fresh && known) found->second = *known;
    return found->second;
}

// Nobody asks for the history of a job that is gone. What still runs is told to stop, and goes when it has.
void StateWriter::forget_purged(const JobId& id) {
    if (s_.job(id.first, id.second)) return;
    for (const auto& record : s_.job_allocs(id.first, id.second))
        if (record->brief.client_terminal && !may_be_stopping(s_, *record))
            remove_alloc(Allocs::key(*record));
}

void StateWriter::finish() {
    record_results();
    for (const auto& id : stale_) forget_purged(id);
    for (auto& [node_id, node] : nodes_) {
        if (auto& of = *node.usage; !node.placed.empty()) {
            // A snapshot says nothing of nodes without allocations: what was removed there before is not
            // known.
            const uint64_t since = of.placed_index != 0 ? of.placed_index : index_;
            of.placements = Placements::after(std::move(of.placements), since, std::move(node.placed));
            of.placed_index = index_;
        }
        s_.usage.set(node_id, std::move(node.usage));
    }
    nodes_.clear();
    for (auto& [ns, use] : quota_use_) s_.quota_use.set(ns, freeze(std::move(use)));
    quota_use_.clear();
    ledger_.commit(*this);
    for (const auto& id : stale_) {
        refresh_status(id);
        refresh_outcome(id);
    }
    resolve_dependencies();
    stale_.clear();
    for (auto& [id, summary] : summaries_) {
        summary.set_modify_index(index_);
        put<Summaries>(freeze(std::move(summary)));
    }
    summaries_.clear();
}

bool CommandRules::counts_for_status(const AllocRecord& record, const model::Job& job) const {
    return !is_leftover(record, job);
}

bool CommandRules::waits_for_slots(const model::Job& job) const {
    return std::ranges::any_of(job.task_groups(), &model::TaskGroup::has_max_concurrent);
}

std::string StateWriter::job_status(const model::Job& job) const {
    const bool stopped = job.stop();
    if (has_status_by_itself(job))
        return std::string(stopped ? model::kJobStatusDead : model::kJobStatusRunning);
    bool any = false, live = false, stopping = false;
    s_.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        any = any || rules_->counts_for_status(*record, job);
        live = !record->brief.terminal();
        stopping = stopping || !record->brief.client_terminal;
        return !live;
    });
    if (live) return std::string(model::kJobStatusRunning);
    if (!stopped && model::has_dependencies(job)) {
        const auto status = model::dependencies_status(summary({job.namespace_(), job.id()}));
        const bool has_served = any && job.type() == model::kJobTypeService;  // that version may run again
        if (status == model::kDependencyWaiting && (!has_served || has(s_, Feature::PendingServices)))
            return std::string(model::kJobStatusPending);
        if (status == model::kDependencyUnsatisfiable && !has_served)
            return std::string(model::kJobStatusDead);
        if (model::indexes_awaiting_counterparts(summary({job.namespace_(), job.id()})) > 0)
            return std::string(model::kJobStatusPending);
    }
    for (const auto& deployment : s_.job_deployments(job.namespace_(), job.id()))
        if (!stopped && deployment->job_version() == job.version() &&
            model::deployment_active(deployment->status()))
            return std::string(model::kJobStatusRunning);
    for (const auto& eval : s_.job_evals(job.namespace_(), job.id())) {
        any = true;
        if (!model::eval_terminal(eval->status())) return std::string(model::kJobStatusPending);
    }
    if (!stopped && has_held_work(summary({job.namespace_(), job.id()})))
        return std::string(model::kJobStatusPending);
    if (!stopped && stopping && rules_->waits_for_slots(job)) return std::string(model::kJobStatusPending);
    if (stopped || any) return std::string(model::kJobStatusDead);
    return std::string(model::kJobStatusPending);
}

void StateWriter::refresh_status(const JobId& id) {
    auto job = s_.job(id.first, id.second);
    if (!job) return;
    auto status = job_status(*job);
    if (job->status() == status) return;
    auto changed = *job;
    const std::string before = job->status();
    changed.set_status(status);
    changed.set_modify_index(index_);
    auto frozen = freeze(std::move(changed));
    put<Jobs>(frozen);
    put<Versions>(frozen);

    count_child(*frozen, before, status);
}

void StateWriter::count_child(const model::Job& child, std::string_view before, std::string_view after) {
    if (child.parent_id().empty() || before == after) return;
    const JobId parent = {child.namespace_(), child.parent_id()};
    if (const auto* known = summary(parent); !known || !known->has_children()) return;
    auto& children = *edit_summary(parent).mutable_children();
    add_child(children, before, -1);
    add_child(children, after, 1);
}

// ---- evaluations

void StateWriter::remove_eval(const model::Evaluation& eval) {
    // A job may be pending only because of it. One that has ended leaves the status as it is.
    if (!model::eval_terminal(eval.status())) stale_.insert({eval.namespace_(), eval.job_id()});
    remove<Evals>(eval.id());
}

void StateWriter::put_eval(model::Evaluation eval) {
    auto before = s_.eval(eval.id());
    eval.set_create_index(before ? before->create_index() : index_);
    eval.set_modify_index(index_);
    eval.set_create_time(before ? before->create_time() : (eval.create_time() ? eval.create_time() : time_));
    eval.set_modify_time(time_);
    const JobId job = {eval.namespace_(), eval.job_id()};

    // A cancelled one tells what was queued when it was made.
    if (eval.status() != model::kEvalStatusCancelled)
        for (const auto& [group, queued] : eval.queued_allocations()) {
            const auto* known = summary(job);
            if (!known) break;
            const auto entry = known->summary().find(group);
            if (entry != known->summary().end() && entry->second.queued() != queued)
                (*edit_summary(job).mutable_summary())[group].set_queued(queued);
        }
    auto frozen = freeze(std::move(eval));
    put<Evals>(frozen);
    stale_.insert(job);

    if (frozen->status() != model::kEvalStatusComplete || !frozen->failed_tg_allocs().empty()) return;
    for (const auto& other : s_.job_evals(job.first, job.second)) {
        if (other->id() == frozen->id() || other->status() != model::kEvalStatusBlocked) continue;
        auto cancelled = *other;
        cancelled.set_status(std::string(model::kEvalStatusCancelled));
        cancelled.set_status_description(fmt::format("evaluation \"{}\" successful", frozen->id()));
        put_eval(std::move(cancelled));
    }
}

// ---- allocations

StateWriter::OnNode& StateWriter::on_node(std::string_view node_id) {
    auto& node = nodes_[std::string(node_id)];
    if (!node.usage) node.usage = std::make_shared<NodeUsage>(s_.usage_of(node_id));
    return node;
}

// What an allocation was given stays the same for its life.
void StateWriter::count_resources(const AllocRecord* before, const AllocRecord* after,
                                  const model::Allocation* given) {
    if (before && after) recount_requests(s_.request_mix, *before, *after);
    index_replica_at_risk(s_, before, after);
    const auto change = [&](bool (*has)(const AllocRecord&)) {
        return static_cast<int>(after && has(*after)) - static_cast<int>(before && has(*before));
    };
    const int of_node = change(holds_resources), of_quota = change(takes_quota);
    const int of_stopping = change(is_stopping);
    if (of_node == 0 && of_quota == 0 && of_stopping == 0) return;
    std::optional<model::Allocation> parsed;
    if (!given) given = &parsed.emplace((after ? after : before)->alloc.without(kAllocMetrics | kAllocTasks));
    if (of_node != 0) (of_node > 0 ? add_usage : subtract_usage)(*on_node(given->node_id()).usage, *given);
    if (of_node != 0)
        count_requests(s_.request_mix, of_node > 0 ? *after : *before, given->allocated_resources(), of_node);
    if (of_stopping != 0) count_stopping(*given, of_stopping);
    if (of_quota == 0) return;
    auto [found, fresh] = quota_use_.try_emplace(given->namespace_());
    if (fresh) found->second = s_.quota_use_of(given->namespace_());
    found->second.add(QuotaUse(*given), of_quota);
}

void StateWriter::count_stopping(const model::Allocation& alloc, int by) {
    const auto key = pair_key(alloc.namespace_(), alloc.node_id());
    const auto* known = s_.stopping_use.find(key);
    QuotaUse use = known ? **known : QuotaUse();
    use.add(QuotaUse(alloc), by);
    if (use.allocs == 0)
        s_.stopping_use.erase(key);
    else
        s_.stopping_use.set(key, freeze(std::move(use)));
}

void StateWriter::put_alloc(const model::Allocation& alloc, JobPtr job, bool handed_over,
                            std::string_view rest) {
    const auto record = std::make_shared<AllocRecord>(packed_alloc(alloc, rest), std::move(job), handed_over);
    auto before = s_.allocs.put(record);
    ledger_.note(s_, before.get(), record.get(), rest.empty() ? &alloc : nullptr);
    count_resources(before.get(), record.get(), rest.empty() ? &alloc : nullptr);
    const auto& brief = record->brief;
    if (is_placement(before.get(), record.get())) on_node(brief.node_id).placed.emplace_back(brief.id);
    const JobId of(brief.ns, brief.job_id);
    count_summary(before.get(), *record, of);
    count_deployment(before.get(), *record);
    if (record->job && model::runs_to_completion(record->job->type())) {
        if (!before) attempts_[of].placed.push_back(record);
        if (brief.client_terminal || (before && before->job != record->job))
            attempts_[of].changed.push_back(record);
    }
    if (brief.client_terminal) remove_services(ServiceRegistrations::ByAlloc, brief.id);
    stale_.insert(of);
    note(Allocs::kId, std::move(before), record);
}

void StateWriter::count_summary(const AllocRecord* before, const AllocRecord& after, const JobId& job) {
    const auto& of = after.job;
    const auto status = after.brief.client_status;
    const auto* known = summary(job);
    if (!known) return;
    if (of && of->create_index() != known->create_index()) return;  // of a job that was purged
    // A job takes over the allocations of a purged one with its name; its summary does not know them yet.
    const bool counted = before && (!before->job || !of || before->job->create_index() == of->create_index());
    const std::string_view old_status = counted ? before->brief.client_status : "";
    if (counted && old_status == status) return;
    const std::string name(after.alloc.task_group());
    if (!known->summary().contains(name)) return;
    auto& group = edit_summary(job).mutable_summary()->at(name);
    if (!before && group.queued() > 0) group.set_queued(group.queued() - 1);
    if (counted && count_of(group, old_status) > 0)
        set_count(group, old_status, count_of(group, old_status) - 1);
    if (status == model::kAllocClientComplete)
        group.set_complete(group.complete() + 1);
    else if (status == model::kAllocClientFailed)
        group.set_failed(group.failed() + 1);
    else
        set_count(group, status, count_of(group, status) + 1);
}

void StateWriter::count_deployment(const AllocRecord* before, const AllocRecord& after) {
    const auto& alloc = after.brief;
    if (alloc.deployment_id.empty()) return;
    auto found = s_.deployment(alloc.deployment_id);
    if (!found) return;
    const bool same = before && before->brief.deployment_id == alloc.deployment_id;
    const auto health = [](const AllocBrief& of) { return !of.healthy ? 0 : *of.healthy ? 1 : -1; };
    const int was = same ? health(before->brief) : 0, is = health(alloc);
    if (same && was == is) return;
    const auto status = after.alloc.deployment_status();
    auto deployment = *found;
    auto entry = deployment.mutable_task_groups()->find(std::string(after.alloc.task_group()));
    if (entry == deployment.mutable_task_groups()->end()) return;
    auto& group = entry->second;
    const int64_t deadline = group.progress_deadline();
    if (!same) {
        group.set_placed_allocs(group.placed_allocs() + 1);
        if (status.canary()) group.add_placed_canaries(std::string(alloc.id));
        // The successor of one that was healthy has its whole time, however long ago the last progress was.
        const bool was_done = group.healthy_allocs() >= wanted_healthy(group);
        // So has a replica of a proven version, which may have waited for capacity, unless it is a retry.
        const bool may_have_waited = has(s_, Feature::CapacityWait) && group.healthy_allocs() > 0 &&
                                     after.alloc->reschedule_tracker().events().empty();
        if (deadline > 0 && (group.require_progress_by() == 0 || was_done || may_have_waited))
            group.set_require_progress_by(time_ + deadline);
    }
    if (was != is) {
        if (was == 1) group.set_healthy_allocs(group.healthy_allocs() - 1);
        if (was == -1) group.set_unhealthy_allocs(group.unhealthy_allocs() - 1);
        if (is == -1) group.set_unhealthy_allocs(group.unhealthy_allocs() + 1);
        if (is == 1) {
            group.set_healthy_allocs(group.healthy_allocs() + 1);
            const int64_t at = status.timestamp() ? status.timestamp() : time_;
            if (deadline > 0)
                group.set_require_progress_by(std::max(group.require_progress_by(), at + deadline));
        }
    }
    put_deployment(std::move(deployment));
}

void StateWriter::remove_alloc(const std::string& id) {
    const auto found = s_.alloc(id);
    if (!found) return;
    ledger_.note(s_, found.get(), nullptr, nullptr);
    count_resources(found.get(), nullptr, nullptr);
    on_node(found->brief.node_id).placed.push_back(id);
    remove_services(ServiceRegistrations::ByAlloc, id);
    remove<Allocs>(id);
}

void StateWriter::remove_services(ServiceRegistrations::Group group, std::string_view of) {
    if (s_.services.empty()) return;
    for (const auto& service : s_.services.in(group, of)) remove<ServiceRegistrations>(service->id());
}

// ---- nodes, deployments, configuration

void StateWriter::put_node(model::Node node) {
    auto before = s_.node(node.id());
    node.set_create_index(before ? before->create_index() : index_);
    node.set_modify_index(index_);
    if (node_ready(node)) {
        node.clear_unavailable_since();
        if (!node.maintenance().has_drain_spec()) node.clear_maintenance();  // it is over
    } else if (has(s_, Feature::Maintenance)) {
        node.set_unavailable_since(before && !node_ready(*before) ? before->unavailable_since() : time_);
    }
    if (node.status() == model::kNodeStatusDown || node.status() == model::kNodeStatusDisconnected)
        remove_services(ServiceRegistrations::ByNode, node.id());
    put<Nodes>(freeze(std::move(node)));
}

void StateWriter::remove_node(const std::string& id) {
    remove_services(ServiceRegistrations::ByNode, id);
    if (const auto node = s_.node(id);
        node && node->gc_volumes_on_node_gc() && has(s_, Feature::VolumeLifecycle))
        for (const auto& volume : s_.volumes.in(Volumes::ByNode, id)) remove<Volumes>(volume->id());
    remove<Nodes>(id);
}

void StateWriter::put_deployment(model::Deployment deployment) {
    auto before = s_.deployment(deployment.id());
    deployment.set_create_index(before ? before->create_index() : index_);
    deployment.set_modify_index(index_);
    deployment.set_create_time(before ? before->create_time() : time_);
    deployment.set_modify_time(time_);
    stale_.insert({deployment.namespace_(), deployment.job_id()});
    put<Deployments>(freeze(std::move(deployment)));
}

void StateWriter::put_config(model::SchedulerConfiguration config) {
    config.set_create_index(s_.config().create_index() ? s_.config().create_index() : index_);
    config.set_modify_index(index_);
    put<Config>(freeze(std::move(config)));
}

Status StateWriter::set_feature_level(const cmd::FeatureLevel& features) {
    DROVER_CHECK(state::check_supported(features.level()));
    if (features.level() < state::feature_level(s_))
        return make_error(Code::Aborted, "the feature level was raised in the meantime: try again");
    auto next = std::make_shared<cmd::FeatureLevel>(features);
    if (!log_id(s_).empty()) next->set_log_id(log_id(s_));
    s_.features = std::move(next);
    rules_ = &legacy::rules_for(s_);
    return {};
}

void StateWriter::name_cluster(const std::string& id) {
    if (s_.cluster_id.empty()) s_.cluster_id = id;
}

}  // namespace drover::server
