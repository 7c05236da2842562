// SPDX-License-Identifier: Apache-2.0
// The Dispatch service: dispatches parameterized jobs and force-launches periodic jobs.
#include "base/clock.h"
#include "base/strings.h"
#include "model/field_sizes.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/dispatch.pb.h"
#include "server-lite/admission/enforce.h"
#include "server-lite/admission/run_settings.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/job/job_admission.h"
#include "server-lite/endpoints/write_result.h"
#include "server-lite/leader/periodic_dispatcher.h"

namespace drover::server {
namespace {

using cluster::JobDispatchRequest;
using cluster::JobDispatchResponse;
using cluster::PeriodicForceRequest;
using cluster::PeriodicForceResponse;
using model::Job;

constexpr size_t kPayloadBytesMax = 16 << 10;

// Returns the child job that the log entry at `index` created, or null.
template <class Request>
JobPtr child_created_at(const Request& request, const State& state, uint64_t index) {
    const auto ns = namespace_of(request.write());
    for (const auto& eval : state.evals.in(Evals::ByCreation, ordered_key(ns, index)))
        if (auto child = state.job(ns, eval->job_id()); child && child->create_index() == index) return child;
    return nullptr;
}

// Builds the response for the child created at `index`. `child` is null if it has been purged since.
JobDispatchResponse dispatched(const JobPtr& child, const State& state, uint64_t index) {
    JobDispatchResponse response;
    response.mutable_meta()->set_index(index);
    if (!child) return response;
    response.set_dispatched_job_id(child->id());
    response.set_job_create_index(index);
    response.set_eval_id(eval_created_at(index, state, child->namespace_(), child->id()));
    if (!response.eval_id().empty()) response.set_eval_create_index(index);
    return response;
}

Result<JobDispatchResponse> dispatched_at(const JobDispatchRequest& request, const State& state,
                                          uint64_t index) {
    const auto child = child_created_at(request, state, index);
    if (!child) return superseded_error("dispatched job", index);
    return dispatched(child, state, index);
}

PeriodicForceResponse forced_at(const PeriodicForceRequest& request, const State& state, uint64_t index) {
    PeriodicForceResponse response;
    response.mutable_meta()->set_index(index);
    const auto child = child_created_at(request, state, index);
    if (!child) return response;
    response.set_eval_id(eval_created_at(index, state, child->namespace_(), child->id()));
    response.set_eval_create_index(index);
    return response;
}

// Returns the parent job. Fails if it is missing or stopped.
template <class Request>
Result<JobPtr> launchable_parent(const State& state, const Request& request) {
    const auto ns = namespace_of(request.write());
    auto job = state.job(ns, request.job_id());
    if (!job)
        return make_error(Code::NotFound, "job \"{}\" not found in namespace \"{}\"", request.job_id(), ns);
    if (job->stop())
        return make_error(Code::InvalidArgument, "job \"{}\" is stopped: run it first", job->id());
    return job;
}

Status check_parameters(const Job& job, const JobDispatchRequest& request) {
    const auto& config = job.parameterized_job();
    const size_t bytes = request.payload().size();
    if (bytes == 0 && config.payload() == "required")
        return make_error(Code::InvalidArgument, "job \"{}\" requires a payload, and none was given",
                          job.id());
    if (bytes > 0 && config.payload() == "forbidden")
        return make_error(Code::InvalidArgument, "job \"{}\" does not accept a payload", job.id());
    if (bytes > kPayloadBytesMax)
        return make_error(Code::InvalidArgument, "the payload has {} bytes, expected at most {}", bytes,
                          kPayloadBytesMax);
    DROVER_CHECK(model::check_bytes("the idempotency token", request.idempotency_token().size(),
                                    model::kNameBytesMax));
    size_t meta_bytes = 0;
    for (const auto& [key, value] : request.meta()) meta_bytes += key.size() + value.size();
    DROVER_CHECK(model::check_bytes("the dispatched meta", meta_bytes, model::kTextBytesMax));
    std::set<std::string> known(config.meta_optional().begin(), config.meta_optional().end());
    std::vector<std::string> missing, unknown;
    for (const auto& key : config.meta_required()) {
        known.insert(key);
        if (!request.meta().contains(key)) missing.push_back(key);
    }
    for (const auto& [key, value] : request.meta())
        if (!known.contains(key)) unknown.push_back(key);
    std::sort(unknown.begin(), unknown.end());
    if (!unknown.empty())
        return make_error(Code::InvalidArgument, "job \"{}\": unknown metadata keys [{}] (allowed: [{}])",
                          job.id(), join(unknown, " "), join({known.begin(), known.end()}, " "));
    if (!missing.empty())
        return make_error(Code::InvalidArgument, "Dispatch did not provide required meta keys: [{}]",
                          join(missing, " "));
    return {};
}

Result<cmd::JobLaunch> launch_of(const Replica& replica, const Job& parent,
                                 const JobDispatchRequest& request) {
    const int64_t most = replica.config.job_max_priority();
    if (request.priority() < 0 || request.priority() > most)
        return make_error(Code::InvalidArgument, "priority {} is out of range: expected 1 to {}",
                          request.priority(), most);
    const auto& prefix = request.id_prefix_template();
    constexpr size_t kPrefixBytesMax = 128;
    if (prefix.size() > kPrefixBytesMax ||
        prefix.find_first_of(std::string_view(" /\0", 3)) != std::string::npos)
        return make_error(
            Code::InvalidArgument,
            "invalid ID prefix \"{}\": expected at most {} characters, without spaces or slashes", prefix,
            kPrefixBytesMax);
    cmd::JobLaunch launch;
    auto& child = *launch.mutable_child();
    child = parent;
    child.set_id(fmt::format("{}/dispatch-{}{}{}-{}", parent.id(), prefix, prefix.empty() ? "" : "-",
                             replica.runtime.unix_now() / kSecond, replica.runtime.new_uuid().substr(0, 8)));
    child.set_name(child.id());
    child.set_parent_id(parent.id());
    child.set_dispatched(true);
    child.set_dispatch_idempotency_token(request.idempotency_token());
    child.set_payload(request.payload());
    if (request.priority() > 0) child.set_priority(request.priority());
    for (const auto& [key, value] : request.meta()) (*child.mutable_meta())[key] = value;
    for (const auto& key : parent.parameterized_job().meta_optional())
        (*child.mutable_meta())[key];  // optional keys default to ""
    if (!model::is_periodic_active(child))
        *launch.mutable_eval() = new_eval(replica.runtime, child, model::kTriggerJobRegister);
    return launch;
}

void dispatch_job(Replica& replica, TokenResolver& resolver,
                  const std::shared_ptr<const JobDispatchRequest>& request, Reply<JobDispatchResponse> done) {
    const auto before = replica.store.snapshot();
    const auto caller = resolve_submitter(resolver, *before, request->write());
    if (!caller) return done(caller.error());
    const auto parent = launchable_parent(*before, *request);
    if (!parent) return done(parent.error());
    if (!model::is_parameterized(**parent))
        return done(make_error(Code::InvalidArgument, "job \"{}\" is not parameterized: run it instead",
                               request->job_id()));
    if (auto fits = check_parameters(**parent, *request); !fits) return done(std::move(fits).error());
    // Responds with the job already dispatched under this idempotency token. Returns false if there is none.
    const auto respond_if_duplicate = [&replica, request, done] {
        if (request->idempotency_token().empty()) return false;
        const auto state = replica.store.snapshot();
        const auto children = state->jobs.in(
            Jobs::ByIdempotencyToken,
            Jobs::token_key(namespace_of(request->write()), request->job_id(), request->idempotency_token()));
        if (children.empty()) return false;
        const auto& child = *children.front();
        JobDispatchResponse response;
        response.mutable_meta()->set_index(child.modify_index());
        response.set_dispatched_job_id(child.id());
        response.set_job_create_index(child.create_index());
        done(std::move(response));
        return true;
    };
    if (respond_if_duplicate()) return;
    auto launch = launch_of(replica, **parent, *request);
    if (!launch) return done(std::move(launch).error());
    set_owner(person_of(*before, **caller), *launch->mutable_child());
    admission::apply_run_settings(*before, **caller, *launch->mutable_child());
    std::string warnings;
    if (auto allowed = admission::enforce(
            *before, {launch->child(), **caller, "dispatch", request->policy_override()}, warnings);
        !allowed)
        return done(std::move(allowed).error());
    auto command = command_for(request->write());
    const auto id = launch->child().id();
    *command.mutable_job_launch() = std::move(*launch);
    replica.propose(std::move(command), [&replica, request, id, warnings, done,
                                         respond_if_duplicate](const Result<uint64_t>& index) {
        if (!index) {
            // A concurrent request with the same idempotency token may have won.
            if (!respond_if_duplicate()) done(index.error());
            return;
        }
        const auto state = replica.store.snapshot();
        auto response = dispatched(state->job(namespace_of(request->write()), id), *state, *index);
        response.set_warnings(warnings);
        done(std::move(response));
    });
}

void force_periodic(Replica& replica, TokenResolver& resolver,
                    const std::shared_ptr<const PeriodicForceRequest>& request,
                    Reply<PeriodicForceResponse> done) {
    const auto before = replica.store.snapshot();
    const auto caller = resolve_submitter(resolver, *before, request->write());
    if (!caller) return done(caller.error());
    const auto parent = launchable_parent(*before, *request);
    if (!parent) return done(parent.error());
    if (!model::is_periodic(**parent))
        return done(make_error(Code::InvalidArgument, "job \"{}\" is not periodic", request->job_id()));
    if (model::is_parameterized(**parent))
        return done(make_error(Code::InvalidArgument,
                               "job {:?} is parameterized: dispatch it, and force the dispatched job",
                               request->job_id()));
    if (!model::is_periodic_active(**parent))
        return done(make_error(Code::InvalidArgument,
                               "job \"{}\" is disabled: its periodic block has enabled = false",
                               request->job_id()));
    if (auto allowed = admission::recheck(*before, **parent); !allowed)
        return done(std::move(allowed).error());
    auto command = command_for(request->write());
    *command.mutable_job_launch() = periodic_launch(replica.runtime, **parent, replica.runtime.unix_now());
    admission::add_default_time_limits(*before, *command.mutable_job_launch()->mutable_child());
    propose_and_reply(replica, std::move(command), std::move(done), std::bind_front(forced_at, *request));
}

}  // namespace

void register_dispatch_endpoints(Endpoints& e) {
    e.write<JobDispatchRequest, JobDispatchResponse>(
        "Dispatch.Job", [&e](auto r, auto done) { dispatch_job(e.replica(), e.resolver(), r, done); },
        dispatched_at);
    e.write<PeriodicForceRequest, PeriodicForceResponse>(
        "Dispatch.ForcePeriodic",
        [&e](auto r, auto done) { force_periodic(e.replica(), e.resolver(), r, done); }, forced_at);
}

}  // namespace drover::server
