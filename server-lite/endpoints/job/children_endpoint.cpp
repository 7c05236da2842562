// SPDX-License-Identifier: Apache-2.0
// Stops the waiting children of a parameterized or periodic job.
#include "model/status.h"
#include "proto/cluster/dispatch.pb.h"
#include "server-lite/admission/run_settings.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

constexpr size_t kChildrenPerRequest = 1000;

// A child that has been stopped stays pending until its evaluation is done.
std::vector<JobPtr> waiting_children(const State& state, const Caller& caller, const std::string& ns,
                                     const std::string& parent) {
    std::vector<JobPtr> children;
    const auto* pending = state.jobs.index(Jobs::ByStatus).find(model::kJobStatusPending);
    if (pending == nullptr) return children;
    pending->scan_prefix(job_key(ns, parent + "/"), [&](std::string_view key, std::monostate) {
        if (auto child = state.jobs.get(key);
            child->parent_id() == parent && !child->stop() && has_run_access(state, caller, *child))
            children.push_back(std::move(child));
        return children.size() < kChildrenPerRequest;
    });
    return children;
}

// Collects the results of the proposals, and responds after the last.
class StopResults {
 public:
    StopResults(size_t proposals, Reply<cluster::StopChildrenResponse> done)
        : left_(proposals), done_(std::move(done)) {
        response_.set_more(proposals == kChildrenPerRequest);
    }

    void add(const Result<uint64_t>& index) {
        std::unique_lock lock(mutex_);
        if (index) {
            response_.set_stopped(response_.stopped() + 1);
            response_.mutable_meta()->set_index(std::max(response_.meta().index(), *index));
        } else if (index.error().code() != Code::NotFound) {  // it has been purged meanwhile
            error_ = index.error();
        }
        if (--left_ > 0) return;
        lock.unlock();
        error_ ? done_(*error_) : done_(response_);
    }

 private:
    std::mutex mutex_;
    size_t left_;
    const Reply<cluster::StopChildrenResponse> done_;
    cluster::StopChildrenResponse response_;
    std::optional<Error> error_;
};

void stop_children(Replica& replica, TokenResolver& resolver, const cluster::StopChildrenRequest& request,
                   Reply<cluster::StopChildrenResponse> done) {
    if (request.parent_id().empty())
        return done(Error(Code::InvalidArgument, "missing parameter \"parent\": expected a job's ID"));
    const auto state = replica.store.snapshot();
    const auto caller = resolver.resolve(*state, request.write().auth_token());
    if (!caller) return done(caller.error());
    const auto children =
        waiting_children(*state, **caller, namespace_of(request.write()), request.parent_id());
    if (children.empty())
        return done(only_index<cluster::StopChildrenResponse>(request, *state, state->index));
    const auto stopped_by = has(*state, Feature::StoppedBy) ? person_of(*state, **caller).name : "";
    const auto results = std::make_shared<StopResults>(children.size(), std::move(done));
    for (const auto& child : children) {
        cmd::Command command;
        auto& stop = *command.mutable_job_deregister();
        stop.set_namespace_(child->namespace_());
        stop.set_job_id(child->id());
        stop.set_stopped_by(stopped_by);
        // A stop would store a second version, and so double the memory of children that have nothing to
        // show.
        stop.set_purge(request.purge() || state->allocs.count_in(Allocs::ByJob, Jobs::key(*child)) == 0);
        *stop.mutable_eval() = new_eval(replica.runtime, *child, model::kTriggerJobDeregister);
        replica.propose(std::move(command),
                        [results](const Result<uint64_t>& index) { results->add(index); });
    }
}

}  // namespace

void register_children_endpoints(Endpoints& e) {
    e.handle<cluster::StopChildrenRequest, cluster::StopChildrenResponse>(
        "Dispatch.StopChildren", bind_handler(stop_children, e.replica(), e.resolver()));
}

}  // namespace drover::server
