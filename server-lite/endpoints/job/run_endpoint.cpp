// SPDX-License-Identifier: Apache-2.0
// The Runs service.
#include "base/error_reason.h"
#include "base/strings.h"
#include "model/interruption.h"
#include "model/runs.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/runs.pb.h"
#include "server-lite/admission/enforce.h"
#include "server-lite/admission/run_settings.h"
#include "server-lite/auth/cluster_token.h"
#include "server-lite/auth/gang_access.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/job/job_admission.h"
#include "server-lite/endpoints/job/node_sizes.h"
#include "server-lite/endpoints/job/run_names.h"
#include "server-lite/rpc/ordered_list.h"
#include "server-lite/runs/recorded_indexes.h"
#include "server-lite/runs/run_results.h"
#include "server-lite/runs/runs.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/run_controls.h"
#include "server-lite/scheduler/scheduler.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

using cluster::RunControlRequest;
using cluster::RunControlResponse;
using cmd::RunControl;

model::Run current_run(const State& state, const model::Job& job, bool details, int64_t now) {
    const auto summary = state.summary(job.namespace_(), job.id());
    const auto is_rescheduled = [now](const model::Allocation& alloc, const model::TaskGroup& group) {
        return reschedule_time(alloc, group, now).has_value();
    };
    auto run = run_of(state, job, summary.get(), {details, is_rescheduled});
    const auto record = summary && !summary->outcome().empty()
                            ? latest_run_record(state, job.namespace_(), job.id())
                            : nullptr;
    if (!record) return run;
    // The record stands, even if the job is being evaluated or has lost allocations to garbage collection.
    auto recorded = *record;
    // A restore brings back collected allocations without the times at which they ended.
    for (auto& index : *run.mutable_indexes())
        if (record->finish_time() != 0)
            index.set_finish_time(std::min(index.finish_time(), record->finish_time()));
    const auto agrees = [&](const auto& count) {
        const auto live = run.counts().find(count.first);
        return live != run.counts().end() && live->second == count.second;
    };
    if (std::all_of(record->counts().begin(), record->counts().end(), agrees))
        recorded.mutable_indexes()->Swap(run.mutable_indexes());
    recorded.set_job_modify_index(job.job_modify_index());
    if (details) expand_recorded_indexes(recorded);
    return recorded;
}

Status check_is_run(const model::Job& job) {
    if (is_run(job)) return {};
    if (model::runs_to_completion(job.type()))
        return make_error(Code::InvalidArgument, "job {:?} only launches child jobs: name one of them",
                          job.id());
    return make_error(Code::InvalidArgument, "job {:?} is a {} job: expected a batch or sysbatch job",
                      job.id(), job.type());
}

// The filters of a list request that jobs and records have in common.
class RunFilter {
 public:
    RunFilter(const cluster::RunListRequest& request, const ListFilter& scope, Person caller)
        : request_(request),
          scope_(scope),
          caller_(std::move(caller)),
          names_(items_of(request.names())),
          submitters_(items_of(request.submitters())) {
        for (const auto& text : items_of(request.numbers())) numbers_.insert(parse_uint(text).value_or(0));
    }

    bool accepts(const model::Job& job) const {
        return matches(job, job.id(), job.run_number(), run_numbers_taken(job));
    }
    bool accepts(const model::Run& record) const {
        int64_t indexes = 0;
        if (record.max_concurrent() > 0)
            for (const auto& [status, count] : record.counts()) indexes += count;
        return record.finish_time() / kSecond >= request_.ended_after() &&
               matches(record, record.job_id(), record.number(),
                       static_cast<uint64_t>(std::max<int64_t>(1, indexes)));
    }

 private:
    static std::set<std::string> items_of(const std::string& list) {
        const auto items = list.empty() ? std::vector<std::string>() : split(list, ',');
        return {items.begin(), items.end()};
    }
    template <class JobOrRecord>
    bool matches(const JobOrRecord& of, const std::string& id, uint64_t number, uint64_t taken) const {
        const auto next = numbers_.lower_bound(number);
        const bool has_owner = request_.mine() ? owns(caller_, of) : submitters_.empty();
        return (numbers_.empty() || (number != 0 && next != numbers_.end() && *next < number + taken)) &&
               (names_.empty() || names_.contains(of.name())) &&
               (has_owner || submitters_.contains(of.submitter())) &&
               id.starts_with(request_.query().prefix()) && scope_.includes(of.namespace_());
    }

    const cluster::RunListRequest& request_;
    const ListFilter& scope_;
    const Person caller_;
    std::set<std::string> names_, submitters_;
    std::set<uint64_t> numbers_;
};

Result<uint64_t> run_get(const cluster::RunGetRequest& request, const State& state, int64_t now,
                         cluster::RunGetResponse& response) {
    const auto ns = namespace_of(request.query());
    uint64_t index = state.table(TableId::Jobs);
    DROVER_TRY(const auto id, resolve_run_id(state, ns, request.job_id()));
    if (const auto job = state.job(ns, id)) {
        DROVER_CHECK(check_is_run(*job));
        *response.mutable_run() = current_run(state, *job, !request.brief(), now);
        const auto summary = state.summary(ns, job->id());
        index = std::max(job->modify_index(), summary ? summary->modify_index() : 0);
        state.allocs.each_in(Allocs::ByJob, Jobs::key(*job), [&](const AllocPtr& record) {
            index = std::max(index, record->brief.modify_index);
        });
    } else if (const auto record = latest_run_record(state, ns, id)) {
        *response.mutable_run() = *record;
        response.mutable_run()->set_archived(true);
        if (!request.brief()) expand_recorded_indexes(*response.mutable_run());
    }
    if (request.brief() && response.has_run()) response.mutable_run()->clear_indexes();
    return index;
}

Status run_list(const cluster::RunListRequest& request, const State& state, const ListFilter& scope,
                int64_t now, cluster::RunListResponse& response) {
    constexpr int64_t kRunsListedByDefault = 100, kRunsListedMax = 100'000;
    const int64_t asked = request.query().per_page();
    const auto limit =
        static_cast<size_t>(asked > 0 ? std::min(asked, kRunsListedMax) : kRunsListedByDefault);
    const RunFilter filter(request, scope, person_of(state, scope.caller()));
    struct Entry {
        int64_t submit_time;
        JobPtr job;  // if there is no record yet
        RowPtr<Runs> record;
    };
    std::vector<Entry> entries;
    const auto newest_first = [&](const OrderedIndex& index, const VisitPosition& visit) {
        each_in_order(index, partitions_of(index, scope), ListPosition::first(false), false, visit);
    };
    std::vector<Entry> recorded;
    newest_first(state.runs.index(Runs::BySubmitTime), [&](const ListPosition& at) {
        if (request.unfinished()) return false;
        const auto record = state.runs.get(at.key);
        if (filter.accepts(*record)) recorded.push_back({record->submit_time(), nullptr, record});
        return recorded.size() < limit;
    });
    newest_first(state.jobs.index(Jobs::BySubmitTime), [&](const ListPosition& at) {
        const auto job = state.jobs.get(at.key);
        if (recorded.size() == limit && job->submit_time() < recorded.back().submit_time) return false;
        const auto summary = filter.accepts(*job) ? state.summaries.get(at.key) : nullptr;
        if (summary && summary->outcome().empty()) entries.push_back({job->submit_time(), job, nullptr});
        return entries.size() < limit;
    });
    entries.insert(entries.end(), recorded.begin(), recorded.end());
    std::ranges::stable_sort(entries, std::greater(), &Entry::submit_time);
    entries.resize(std::min(limit, entries.size()));
    for (const auto& [time, job, record] : entries) {
        bool archived = false;
        auto current = job;
        if (record) {
            const auto summary = state.summary(record->namespace_(), record->job_id());
            archived = !summary || summary->outcome().empty() ||
                       latest_run_record(state, record->namespace_(), record->job_id()) != record;
            if (!archived && request.indexes()) current = state.job(record->namespace_(), record->job_id());
        }
        auto& run = *response.add_runs() =
            current ? current_run(state, *current, request.indexes(), now) : *record;
        if (request.indexes())
            expand_recorded_indexes(run);
        else
            run.mutable_indexes()->DeleteSubrange(0, run.indexes_size());
        run.clear_recorded_indexes();
        run.set_archived(archived);
    }
    return {};
}

// Returns the group of the request's indexes.
Result<const model::TaskGroup*> indexed_group(const model::Job& job, const RunControlRequest& request) {
    if (request.group().empty() && job.task_groups_size() != 1)
        return make_error(Code::InvalidArgument,
                          "job {:?} has several groups: specify which group the indexes belong to", job.id());
    const auto* group =
        request.group().empty() ? &job.task_groups(0) : model::find_group(job, request.group());
    if (!group)
        return make_error(Code::InvalidArgument, "job {:?} has no group {:?}", job.id(), request.group());
    if (!group->gang().empty() || model::runs_on_every_node(job.type()))
        return make_error(Code::InvalidArgument,
                          "the indexes of a {} cannot be controlled individually: specify the whole run",
                          group->gang().empty() ? "sysbatch job" : "gang");
    for (const int64_t index : request.indexes())
        if (index < 0 || index >= group->count())
            return make_error(Code::InvalidArgument, "run {:?} has no index {}: expected 0 to {}", job.id(),
                              index, group->count() - 1);
    return group;
}

// Keeps those of the request's indexes to which the action applies. Fails if it applies to nothing.
Status select_targets(const model::Job& job, const model::Run& run, const RunControlRequest& request,
                      RunControl& control) {
    const bool retries = control.action() == RunControl::RETRY, whole = request.indexes().empty();
    if (!whole) {
        DROVER_TRY(const auto* group, indexed_group(job, request));
        control.set_group(group->name());
    }
    const std::set<int64_t> named(request.indexes().begin(), request.indexes().end());
    bool applies = false;
    for (const auto& range : run.indexes()) {
        if (model::is_outcome(range.status()) != retries) continue;
        if (whole)
            applies = applies || !retries || request.all() ||
                      (range.status() != model::kRunSucceeded && run.status() != model::kRunSucceeded);
        if (range.group() != control.group()) continue;
        for (auto at = named.lower_bound(range.first()); at != named.end() && *at <= range.last(); ++at)
            control.add_indexes(*at);
    }
    const bool in_gang =
        std::ranges::any_of(job.task_groups(), [](const auto& of) { return !of.gang().empty(); });
    if (retries && !run.ended() &&
        (job.stop() || (whole && in_gang) || model::runs_on_every_node(job.type())))
        return make_error(Code::InvalidArgument, "run {:?} has not ended: wait for it, or cancel it",
                          job.id());
    if (!retries && (job.stop() || run.ended()))
        return make_error(Code::InvalidArgument, "run {0:?} has {1}. To run it again: drover job retry {0}",
                          job.id(), run.ended() ? "already ended" : "been cancelled");
    if (applies || !control.indexes().empty() ||
        (whole && run.ended() && run.status() != model::kRunSucceeded))
        return {};
    if (!retries)
        return make_error(Code::InvalidArgument, "nothing to {}: it has already ended", request.action());
    if (run.ended())
        return make_error(Code::InvalidArgument,
                          "run {0:?} succeeded. To run it again: drover job retry -all {0}", job.id());
    return make_error(Code::InvalidArgument, "nothing to retry: {} of run {:?} has {}",
                      whole ? "no index" : "none of these indexes", job.id(), whole ? "failed yet" : "ended");
}

// Returns true if the request is for a whole sysbatch run that has succeeded, and is not to repeat any of it.
bool selects_succeeded_sysbatch(const State& state, const model::Job& job, const RunControlRequest& request) {
    const auto summary = state.summary(job.namespace_(), job.id());
    return model::runs_on_every_node(job.type()) && !request.all() && request.indexes().empty() && summary &&
           summary->outcome() == model::kRunSucceeded;
}

// Returns the allocation of this job whose identity the token is. Without ACLs, the Caller does not name it.
AllocPtr calling_member(const State& state, const model::Job& job, const std::string& token, int64_t now) {
    const auto claims = verify_cluster_token(state, token, now, kMinute);
    auto own = claims ? state.alloc(claims->value("nomad_allocation_id", "")) : nullptr;
    return own && Jobs::key(*own->job) == Jobs::key(job) ? own : nullptr;
}

// Lists the allocations to stop. A workload's `own` allocation stands for its index or gang.
Status select_requeued(const State& state, const model::Job& job, const RunControlRequest& request,
                       const AllocPtr& own, RunControl& control) {
    if (own && own->brief.stop_reason == model::STOP_REQUEUED) return {};  // another member, or a retry
    const model::TaskGroup* named = nullptr;
    if (!own && !request.indexes().empty()) {
        DROVER_TRY(named, indexed_group(job, request));
    }
    const std::set<int64_t> indexes(request.indexes().begin(), request.indexes().end());
    for (const auto& record : state.job_allocs(job.namespace_(), job.id())) {
        const auto* group = model::find_group(job, record->alloc.task_group());
        if (!group || job.stop() || record->brief.terminal() || !is_of_run(state, job, *record) ||
            (own && (own->brief.terminal() || (record != own && !in_same_gang(*own, *record)))) ||
            (named && (group != named || !indexes.contains(model::alloc_index(record->brief.name)))))
            continue;
        if (!model::allows_requeue(*group))
            return make_error(Code::InvalidArgument,
                              "run {:?} does not allow requeueing: submit it with -requeue", job.id());
        if (record->brief.client_status == model::kAllocClientUnknown)
            return make_error(Code::InvalidArgument,
                              "node {:?} is disconnected: wait until it is back or down",
                              record->alloc->node_name());
        control.add_alloc_ids(std::string(record->brief.id));
    }
    if (!control.alloc_ids().empty()) return {};
    return make_error(Code::InvalidArgument,
                      "nothing to requeue: it is not running. To repeat what has ended: drover job retry {}",
                      job.id());
}

Status authorize_control(const State& state, const Caller& caller, const model::Job& job, bool only_own) {
    DROVER_CHECK(check_run_access(state, caller, job));  // the Authorizer does not know runs by number
    const bool is_own = !job.submitter().empty() && owns(person_of(state, caller), job);
    if (only_own && !caller.rights.management() && !job.submitter().empty() && !is_own)
        return make_error(Code::PermissionDenied, ErrorReason::NotRunOwner,
                          "Permission denied: run {:?} belongs to {:?}. Only `drover job` commands can "
                          "change it, and cancel and requeue need -force",
                          job.id(), owner_name(job));
    static const auto kSubmit = acl::RequiredCapability::parse("submit-job").value();
    if (caller.rights.may(kSubmit, job.namespace_()) || (job.dispatched() && is_own)) return {};
    return make_error(
        Code::PermissionDenied,
        "Permission denied: without submit-job, a token can control only the jobs that it dispatched");
}

Result<cmd::Command> control_command(Replica& replica, TokenResolver& resolver,
                                     const RunControlRequest& request) {
    static const std::map<std::string_view, RunControl::Action> kActions = {{"hold", RunControl::HOLD},
                                                                            {"release", RunControl::RELEASE},
                                                                            {"retry", RunControl::RETRY},
                                                                            {"requeue", RunControl::REQUEUE},
                                                                            {"cancel", RunControl::CANCEL}};
    const auto action = kActions.find(request.action());
    if (action == kActions.end())
        return make_error(Code::InvalidArgument,
                          "unknown action {:?}: expected hold, release, retry, requeue or cancel",
                          request.action());
    const auto state = replica.store.snapshot();
    const auto ns = namespace_of(request.write());
    DROVER_TRY(const auto id, resolve_run_id(*state, ns, request.job_id()));
    const auto job = state->job(ns, id);
    if (!job && latest_run_record(*state, ns, id))
        return make_error(Code::NotFound,
                          "run {:?} has ended, and its job was garbage-collected: submit it again",
                          request.job_id());
    if (!job) return make_error(Code::NotFound, "run {:?} not found in namespace {:?}", request.job_id(), ns);
    DROVER_CHECK(check_is_run(*job));
    const bool retries = action->second == RunControl::RETRY;
    DROVER_TRY(const auto caller, retries ? resolve_submitter(resolver, *state, request.write())
                                          : resolver.resolve(*state, request.write().auth_token()));
    const bool requeues = action->second == RunControl::REQUEUE;
    const auto own =
        requeues && request.indexes().empty()
            ? calling_member(*state, *job, request.write().auth_token(), replica.runtime.unix_now())
            : nullptr;
    if (!own) DROVER_CHECK(authorize_control(*state, *caller, *job, request.only_own()));
    const auto stopped_by = has(*state, Feature::StoppedBy) ? person_of(*state, *caller).name : "";
    auto command = command_for(request.write());
    if (!own) note_foreign_change(*state, *caller, *job, request.action(), command);
    if (action->second == RunControl::CANCEL && request.indexes().empty()) {
        auto& stop = *command.mutable_job_deregister();
        stop.set_namespace_(ns);
        stop.set_job_id(job->id());
        stop.set_stopped_by(stopped_by);
        *stop.mutable_eval() = new_eval(replica.runtime, *job, model::kTriggerJobDeregister);
        return command;
    }
    if (!retries && model::runs_on_every_node(job->type()))
        return make_error(Code::InvalidArgument,
                          "a sysbatch job can only be cancelled or retried as a whole");
    auto& control = *command.mutable_run_control();
    control.set_action(action->second);
    control.set_all(request.all());
    control.set_job_modify_index(job->job_modify_index());
    control.set_versions_kept(static_cast<uint32_t>(replica.config.job_tracked_versions()));
    control.set_stopped_by(stopped_by);
    auto eval = new_eval(replica.runtime, *job, model::kTriggerJobRegister);
    const int64_t now = replica.runtime.unix_now();
    const bool extends =
        retries && selects_succeeded_sysbatch(*state, *job, request) && finds_further_nodes(state, eval, now);
    if (requeues)
        DROVER_CHECK(select_requeued(*state, *job, request, own, control));
    else if (!extends)
        DROVER_CHECK(select_targets(*job, current_run(*state, *job, true, now), request, control));
    if (retries) {
        auto again = *job;
        again.set_stop(false);
        if (!job->dispatched())
            DROVER_CHECK(may_mount(resolver, *state, request.write().auth_token(), again));
        std::string warnings;
        DROVER_CHECK(admission::enforce(*state, {again, *caller, "register"}, warnings));
    }
    // A retry would forget the results of all nodes. An evaluation keeps them.
    *(extends ? command.mutable_alloc_transition()->add_evals() : control.mutable_eval()) = std::move(eval);
    return command;
}

RunControlResponse controlled_at(const RunControlRequest& request, const State& state, uint64_t index) {
    RunControlResponse response;
    response.mutable_meta()->set_index(index);
    const auto ns = namespace_of(request.write());
    response.set_eval_id(eval_created_at(index, state, ns, run_id_by_number(state, ns, request.job_id())));
    return response;
}

void control_run(Replica& replica, TokenResolver& resolver, const RunControlRequest& request,
                 Reply<RunControlResponse> done) {
    auto command = control_command(replica, resolver, request);
    if (!command) return done(std::move(command).error());
    propose_and_reply(replica, std::move(*command), std::move(done), std::bind_front(controlled_at, request));
}

}  // namespace

void register_run_endpoints(Endpoints& e) {
    auto& replica = e.replica();
    e.read<cluster::RunGetRequest, cluster::RunGetResponse>(
        "Runs.Get",
        [&replica](const auto& request) {
            const auto ns = namespace_of(request.query());
            const auto key = job_key(ns, run_id_by_number(*replica.store.snapshot(), ns, request.job_id()));
            return Endpoints::Keys{watch::row<Jobs>(key), watch::row<Summaries>(key),
                                   watch::group<Allocs>(Allocs::ByJob, key)};
        },
        [&replica](const auto& request, const State& state, auto& out) {
            return run_get(request, state, replica.runtime.unix_now(), out);
        });
    e.list<cluster::RunListRequest, cluster::RunListResponse>(
        "Runs.List", {TableId::Jobs, TableId::Summaries, TableId::Runs},
        [&replica](const auto& request, const State& state, const ListFilter& scope, auto& out) {
            return run_list(request, state, scope, replica.runtime.unix_now(), out);
        });
    e.handle<cluster::NodeSizesRequest, cluster::NodeSizesResponse>(
        {"Runs.NodeSizes", RunOn::ReadPool}, [&replica](const auto& request, const auto& done) {
            done(node_sizes(replica.config, *replica.store.snapshot(), *request));
        });
    e.write<RunControlRequest, RunControlResponse>(
        "Runs.Control", bind_handler(control_run, replica, e.resolver()), controlled_at);
}

}  // namespace drover::server
