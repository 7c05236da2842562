// SPDX-License-Identifier: Apache-2.0
// The Eval service, and reading deployments.
#include "model/status.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/leader/evaluations.h"
#include "server-lite/rpc/ordered_list.h"

namespace drover::server {
namespace {

model::EvaluationStub stub_of(const model::Evaluation& e) {
    model::EvaluationStub stub;
    stub.set_id(e.id());
    stub.set_priority(e.priority());
    stub.set_type(e.type());
    stub.set_triggered_by(e.triggered_by());
    stub.set_namespace_(e.namespace_());
    stub.set_job_id(e.job_id());
    stub.set_node_id(e.node_id());
    stub.set_deployment_id(e.deployment_id());
    stub.set_status(e.status());
    stub.set_status_description(e.status_description());
    stub.set_wait_until(e.wait_until());
    stub.set_next_eval(e.next_eval());
    stub.set_previous_eval(e.previous_eval());
    stub.set_blocked_eval(e.blocked_eval());
    stub.set_create_index(e.create_index());
    stub.set_modify_index(e.modify_index());
    stub.set_create_time(e.create_time());
    stub.set_modify_time(e.modify_time());
    return stub;
}

// Those that led to this one, and those that came of it.
void add_related(const State& s, model::Evaluation& eval) {
    constexpr size_t kMax = 64;
    std::set<std::string> seen{eval.id()};
    std::vector<std::string> look{eval.next_eval(), eval.previous_eval(), eval.blocked_eval()};
    for (size_t i = 0; i < look.size() && seen.size() < kMax; ++i) {
        if (look[i].empty() || !seen.insert(look[i]).second) continue;
        const auto other = s.eval(look[i]);
        if (!other) continue;
        *eval.add_related_evals() = stub_of(*other);
        look.insert(look.end(), {other->next_eval(), other->previous_eval(), other->blocked_eval()});
    }
}

// Lists whole rows. `shown` returns a row as the caller sees it, or null to skip it. The filter runs on that
// result, so it cannot probe hidden fields.
template <class T, class Shown, class Add>
Status list_whole(const Rows<T>& table, const cluster::QueryOptions& query, const ListFilter& scope,
                  cluster::QueryMeta& meta, Shown&& shown, Add&& add) {
    static const Filter::View kViews[] = {{T::Row::descriptor(), ""}};
    DROVER_TRY(auto page, Page::of(query, kViews, meta));
    const Status walked =
        each_by_creation(table, partitions_of(table.index(T::ByCreation), scope), query,
                         [&](const ListPosition& at, const RowPtr<T>& row) {
                             const RowPtr<T> item = scope.includes(row->namespace_()) ? shown(row) : nullptr;
                             if (!item) return true;
                             if (page.accepts([&](size_t) { return item; }, [&] { return at.token(); }))
                                 add(*item);
                             return !page.full();
                         });
    return walked ? page.status() : walked;
}

Status eval_list(const Endpoints& e, const cluster::EvalListRequest& r, const State& s,
                 const ListFilter& scope, cluster::EvalListResponse& out) {
    DROVER_CHECK(check_id_prefix(r.query(), "eval"));
    const auto redactor = e.redactor(r.query(), s);
    const auto shown = [&](const EvalPtr& eval) -> EvalPtr {
        if (!r.status().empty() && eval->status() != r.status()) return nullptr;
        if (!r.job_id().empty() && eval->job_id() != r.job_id()) return nullptr;
        if (eval->failed_tg_allocs().empty() || redactor.can_read_nodes()) return eval;
        auto copy = std::make_shared<model::Evaluation>(*eval);
        redactor.redact_nodes(*copy);
        return copy;
    };
    return list_whole(s.evals, r.query(), scope, *out.mutable_meta(), shown,
                      [&](const model::Evaluation& eval) { *out.add_evals() = eval; });
}

Status eval_count(const Endpoints& e, const cluster::EvalListRequest& r, const State& s,
                  const ListFilter& scope, cluster::EvalCountResponse& out) {
    cluster::EvalListResponse list;
    DROVER_CHECK(eval_list(e, r, s, scope, list));
    out.set_count(list.evals_size());
    return {};
}

constexpr int kEvalsDeletedAtOnce = 10'000;

// Allocations are collected through their evaluation, so it has to stay as long as they do.
Result<std::vector<std::string>> evals_to_delete(const cluster::EvalDeleteRequest& r, const State& s) {
    if (r.eval_ids().empty() == r.filter().empty())
        return make_error(Code::InvalidArgument, "set either EvalIDs or Filter");
    if (r.eval_ids_size() > kEvalsDeletedAtOnce)
        return make_error(Code::InvalidArgument, "found {} evaluation IDs, expected at most {}: use a filter",
                          r.eval_ids_size(), kEvalsDeletedAtOnce);
    if (!s.config().pause_eval_broker())
        return make_error(Code::FailedPrecondition,
                          "the eval broker is enabled and must be paused first: "
                          "operator scheduler set-config -pause-eval-broker=true");
    std::vector<std::string> ids;
    for (const auto& id : std::set(r.eval_ids().begin(), r.eval_ids().end())) {
        if (!s.eval(id)) return make_error(Code::NotFound, "eval not found: {:?}", id);
        if (const size_t allocs = s.eval_allocs(id).size(); allocs > 0)
            return make_error(Code::FailedPrecondition,
                              "evaluation {} cannot be deleted while it has allocations (found {})", id,
                              allocs);
        ids.push_back(id);
    }
    if (r.filter().empty()) return ids;
    static const Filter::View kViews[] = {{model::Evaluation::descriptor(), ""}};
    DROVER_TRY(auto filter, Filter::parse(r.filter(), kViews));
    s.evals.each([&](std::string_view id, const EvalPtr& eval) {
        if (filter.matches([&](size_t) { return eval; }) && s.eval_allocs(eval->id()).empty())
            ids.emplace_back(id);
    });
    DROVER_CHECK(filter.status());
    return ids;
}

// Some thousands in each entry of the log, one entry after the other. The last has the request's id.
void delete_evals(Replica& replica, const std::string& request_id,
                  const std::shared_ptr<const std::vector<std::string>>& ids, size_t from,
                  Reply<cluster::EvalDeleteResponse> done) {
    const size_t to = std::min(ids->size(), from + kEvalsDeletedAtOnce);
    cmd::Command command;
    if (to == ids->size()) command.set_request_id(request_id);
    auto& evals = *command.mutable_reap()->mutable_evals();
    for (size_t i = from; i < to; ++i) evals.Add(std::string((*ids)[i]));
    replica.propose(std::move(command),
                    [&replica, request_id, ids, to, done = std::move(done)](Result<uint64_t> index) {
                        if (!index) return done(std::move(index).error());
                        if (to < ids->size()) return delete_evals(replica, request_id, ids, to, done);
                        cluster::EvalDeleteResponse response;
                        response.mutable_meta()->set_index(*index);
                        response.set_count(std::ssize(*ids));
                        done(std::move(response));
                    });
}

Status deployment_list(const cluster::ListRequest& r, const State& s, const ListFilter& scope,
                       cluster::DeploymentListResponse& out) {
    DROVER_CHECK(check_id_prefix(r.query(), "deployment"));
    return list_whole(s.deployments, r.query(), scope, *out.mutable_meta(), std::identity(),
                      [&](const model::Deployment& deployment) { *out.add_deployments() = deployment; });
}

}  // namespace

void add_stubs(std::vector<AllocPtr> records, const Redactor& redactor, cluster::AllocListResponse& out) {
    std::sort(records.begin(), records.end(), [](const AllocPtr& a, const AllocPtr& b) {
        return std::pair(a->alloc->create_index(), a->alloc->id()) <
               std::pair(b->alloc->create_index(), b->alloc->id());
    });
    for (const auto& record : records) *out.add_allocs() = redactor.redact(alloc_stub(*record));
}

model::Evaluation redacted_eval(const DutyRef<Evaluations>& current_evaluations, const Redactor& redactor,
                                model::Evaluation eval) {
    redactor.redact_nodes(eval);
    const auto evaluations = eval.status() == model::kEvalStatusBlocked ? current_evaluations() : nullptr;
    if (!evaluations) return eval;
    std::map<std::string, bool> seen;  // it is asked for each waiting job, under the queue's lock
    evaluations->batch.set_queue_position(eval, [&](const std::string& ns) {
        const auto [known, fresh] = seen.try_emplace(ns);
        if (fresh) known->second = redactor.can_read_jobs(ns);
        return known->second;
    });
    return eval;
}

void register_eval_endpoints(Endpoints& e, const DutyRef<Evaluations>& current_evaluations) {
    using namespace cluster;
    using Keys = Endpoints::Keys;
    auto& replica = e.replica();
    e.read<EvalGetRequest, EvalGetResponse>(
        {"Eval.Get", RunOn::CallerIfSmall},
        [](const auto& r) { return Keys{watch::row<Evals>(r.eval_id())}; },
        [&e, current_evaluations](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto eval = s.eval(r.eval_id());
            if (!eval) return s.table(TableId::Evals);
            *out.mutable_eval() = redacted_eval(current_evaluations, e.redactor(r.query(), s), *eval);
            if (r.related()) add_related(s, *out.mutable_eval());
            return eval->modify_index();
        });
    e.list<EvalListRequest, EvalListResponse>("Eval.List", {TableId::Evals},
                                              std::bind_front(eval_list, std::cref(e)));
    e.list<EvalListRequest, EvalCountResponse>("Eval.Count", {TableId::Evals},
                                               std::bind_front(eval_count, std::cref(e)));
    e.write<EvalDeleteRequest, EvalDeleteResponse>(
        "Eval.Delete",
        [&replica](const auto& r, auto done) {
            auto ids = evals_to_delete(*r, *replica.store.snapshot());
            if (!ids) return done(std::move(ids).error());
            delete_evals(replica, r->write().request_id(),
                         std::make_shared<const std::vector<std::string>>(std::move(*ids)), 0,
                         std::move(done));
        },
        [](const EvalDeleteRequest& r, const State& s, uint64_t index) {
            auto response = only_index<EvalDeleteResponse>(r, s, index);
            response.set_count(r.eval_ids_size());  // what a filter has found is not known any more
            return response;
        });
    // Of what the caller may not read there are no allocations, as of what is nowhere.
    e.read<EvalGetRequest, AllocListResponse>(
        "Eval.Allocations",
        [](const auto& r) { return Keys{watch::group<Allocs>(Allocs::ByEval, r.eval_id())}; },
        [&e](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto redactor = e.redactor(r.query(), s);
            if (const auto eval = s.eval(r.eval_id()); !eval || redactor.can_read_jobs(eval->namespace_()))
                add_stubs(s.eval_allocs(r.eval_id()), redactor, out);
            return s.table(TableId::Allocs);
        });
    e.read<DeploymentGetRequest, DeploymentGetResponse>(
        {"Deployment.Get", RunOn::CallerIfSmall},
        [](const auto& r) { return Keys{watch::row<Deployments>(r.deployment_id())}; },
        [](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto deployment = s.deployment(r.deployment_id());
            if (!deployment) return s.table(TableId::Deployments);
            *out.mutable_deployment() = *deployment;
            return deployment->modify_index();
        });
    e.list<ListRequest, DeploymentListResponse>("Deployment.List", {TableId::Deployments}, deployment_list);
    e.read<DeploymentGetRequest, AllocListResponse>(
        "Deployment.Allocations", [](const auto&) { return Keys{watch::table(TableId::Allocs)}; },
        [&e](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto redactor = e.redactor(r.query(), s);
            std::vector<AllocPtr> records;
            if (const auto d = s.deployment(r.deployment_id()); d && redactor.can_read_jobs(d->namespace_()))
                for (auto& record : s.job_allocs(d->namespace_(), d->job_id()))
                    if (record->alloc->deployment_id() == d->id()) records.push_back(std::move(record));
            add_stubs(std::move(records), redactor, out);
            return s.table(TableId::Allocs);
        });
}

}  // namespace drover::server
