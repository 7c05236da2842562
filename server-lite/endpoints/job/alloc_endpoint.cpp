// SPDX-License-Identifier: Apache-2.0
// The Alloc service.
#include "model/status.h"
#include "server-lite/admission/namespace_rules.h"
#include "server-lite/auth/gang_access.h"
#include "server-lite/auth/run_owner.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/node/client_allocs.h"
#include "server-lite/rpc/ordered_list.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/serving/service_replicas.h"

namespace drover::server {
namespace {

Status alloc_list(const cluster::AllocListRequest& r, const State& s, const ListFilter& scope,
                  const Redactor& redactor, cluster::AllocListResponse& out) {
    static const Filter::View kViews[] = {{model::Job::descriptor(), "Job"},
                                          {model::Allocation::descriptor(), ""},
                                          {model::AllocationListStub::descriptor(), ""}};
    DROVER_CHECK(check_id_prefix(r.query(), "alloc"));
    DROVER_TRY(auto page, Page::of(r.query(), kViews, *out.mutable_meta()));
    auto add = [&](const ListPosition& at, const AllocPtr& record) {
        if (!scope.includes(record->brief.ns)) return true;
        auto seen = [&](size_t view) -> std::shared_ptr<const google::protobuf::Message> {
            if (view == 0) return redactor.visible(record->job);
            if (view == 1)
                return std::make_shared<model::Allocation>(redactor.redact(spelled_alloc(*record)));
            return std::make_shared<model::AllocationListStub>(redactor.redact(alloc_stub(*record)));
        };
        if (!page.accepts(seen, [&] { return at.token(); })) return !page.full();
        auto& stub = *out.add_allocs();
        stub = redactor.redact(alloc_stub(*record));
        if (r.resources()) *stub.mutable_allocated_resources() = record->alloc.whole().allocated_resources();
        if (r.without_task_states()) stub.clear_task_states();
        return true;
    };
    const Status walked =
        each_by_creation(s.allocs, partitions_of(s.allocs.index(Allocs::ByCreation), scope), r.query(), add);
    return walked ? page.status() : walked;
}

void alloc_stop(Replica& replica, TokenResolver& resolver, const cluster::AllocStopRequest& r,
                Reply<cluster::AllocStopResponse> done) {
    const auto state = replica.store.snapshot();
    const auto record = state->alloc(r.alloc_id());
    if (!record) return done(make_error(Code::NotFound, "alloc not found"));
    const auto job = state->job(record->alloc->namespace_(), record->alloc->job_id());
    if (job && !r.force() && !record->brief.terminal())
        if (const auto refusal = admission::replacement_refusal(*state, *job, record->alloc->task_group());
            !refusal.empty())
            return done(
                make_error(Code::FailedPrecondition,
                           "the allocation would not be replaced: {}. To stop it anyway, use `drover alloc "
                           "stop -force` or `drover job stop`",
                           refusal));
    auto command = command_for(r.write());
    if (const auto caller = resolver.resolve(*state, r.write().auth_token()))
        note_foreign_change(*state, **caller, *record->job, "stop allocation", command);
    auto& transition = *command.mutable_alloc_transition();
    auto& wanted = (*transition.mutable_transitions())[r.alloc_id()];
    wanted.set_migrate(true);
    if (r.no_shutdown_delay() || r.force()) wanted.set_no_shutdown_delay(true);
    wanted.set_force_stop(r.force());
    if (is_failed_replica(*record)) wanted.set_force_reschedule(true);
    if (r.reschedule()) wanted.set_reschedule(true);
    auto& eval = *transition.add_evals();
    eval = new_eval(replica.runtime, job ? *job : *record->job, model::kTriggerAllocStop);
    replica.propose(std::move(command),
                    [eval_id = eval.id(), done = std::move(done)](Result<uint64_t> index) {
                        if (!index) return done(std::move(index).error());
                        cluster::AllocStopResponse response;
                        response.mutable_meta()->set_index(*index);
                        response.set_eval_id(eval_id);
                        done(std::move(response));
                    });
}

}  // namespace

void register_alloc_endpoints(Endpoints& e, const PlacementProofs& proofs) {
    using namespace cluster;
    using Keys = Endpoints::Keys;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    e.read<AllocGetRequest, AllocGetResponse>(
        {"Alloc.Get", RunOn::CallerIfSmall},
        [](const auto& r) { return Keys{watch::row<Allocs>(r.alloc_id())}; },
        [&e](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto record = s.alloc(r.alloc_id());
            if (!record) return s.table(TableId::Allocs);
            const auto redactor = e.redactor(r.query(), s);
            *out.mutable_alloc() = redactor.can_read_jobs(record->alloc->namespace_())
                                       ? redactor.redact(full_alloc(*record))
                                       : gang_outline(*record);
            return record->brief.modify_index;
        });
    e.list<AllocListRequest, AllocListResponse>(
        "Alloc.List", {TableId::Allocs},
        [&e](const auto& r, const State& s, const ListFilter& scope, auto& out) {
            return alloc_list(r, s, scope, e.redactor(r.query(), s), out);
        });
    e.read<AllocGetManyRequest, AllocGetManyResponse>(
        {"Alloc.GetMany", RunOn::WritePool},
        [](const auto& r) {
            Keys keys;
            for (const auto& id : r.alloc_ids()) keys.push_back(watch::row<Allocs>(id));
            return keys;
        },
        [&resolver, &replica, &proofs](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto caller, resolver.resolve(s, r.query().auth_token()));
            const auto askers = s.nodes.in(Nodes::BySecret, r.query().auth_token());
            const std::string asker = askers.empty() ? "" : askers[0]->id();
            uint64_t index = 0;
            size_t bytes = 0;
            for (const auto& id : r.alloc_ids())
                if (const auto record = s.alloc(id)) {
                    if (bytes > kClientAllocsBytes) {
                        out.set_partial(true);
                        break;
                    }
                    // A node waits on the index of a predecessor or successor without reading it.
                    index = std::max(index, record->brief.modify_index);
                    if (record->brief.node_id != asker && !caller->rights.management()) continue;
                    const auto alloc = client_alloc(s, *record, asker, proofs, replica.runtime.unix_now());
                    out.add_allocs()->ParseFromString(alloc);
                    bytes += alloc.size();
                }
            return index != 0 ? index : s.table(TableId::Allocs);
        });
    e.write<AllocStopRequest, AllocStopResponse>(
        "Alloc.Stop", bind_handler(alloc_stop, replica, resolver),
        [](const AllocStopRequest& r, const State& s, uint64_t index) {
            AllocStopResponse response;
            response.mutable_meta()->set_index(index);
            if (const auto record = s.alloc(r.alloc_id()))
                response.set_eval_id(
                    eval_created_at(index, s, record->alloc->namespace_(), record->alloc->job_id()));
            return response;
        });
}

}  // namespace drover::server
