// SPDX-License-Identifier: Apache-2.0
// Helpers that several RPC services share.
#pragma once
#include "server-lite/leader/duty.h"
#include "server-lite/replica/new_evals.h"
#include "server-lite/rpc/endpoints.h"

namespace drover::server {

class Evaluations;

template <class Response>
using Reply = std::function<void(Result<Response>)>;

// Returns a handler that calls fn(deps..., request, done). It copies DutyRefs; the other `deps` must outlive
// it.
template <class Fn, class... Deps>
auto bind_handler(Fn* fn, Deps&... deps) {
    const auto hold = []<class T>(T& dep) {
        return std::conditional_t<std::is_invocable_v<T>, T, std::reference_wrapper<T>>(dep);
    };
    return [bound = std::bind_front(fn, hold(deps)...)](auto request, auto done) {
        bound(*request, std::move(done));
    };
}

// Proposes `command`, and replies with respond(state, index) once it is applied.
template <class Done, class Respond>
void propose_and_reply(Replica& replica, cmd::Command command, Done done, Respond respond) {
    replica.propose(std::move(command), [&replica, done = std::move(done), respond](Result<uint64_t> index) {
        if (!index) return done(std::move(index).error());
        done(respond(*replica.store.snapshot(), *index));
    });
}

// Returns an empty command with the request's ID, by which retries are deduplicated.
cmd::Command command_for(const cluster::WriteOptions& write);
cluster::WriteMeta written_meta(uint64_t index);
// Returns a proposal callback for writes that respond with only their index.
raft::Consensus::Done reply_with_index(Reply<cluster::WriteMeta> done);

// Returns the ID of the job's evaluation that the log entry at `index` created, or an empty string.
std::string eval_created_at(uint64_t index, const State& state, const std::string& ns,
                            const std::string& job_id);

// Adds redacted allocation stubs to `out`, in creation order.
void add_stubs(std::vector<AllocPtr> records, const Redactor& redactor, cluster::AllocListResponse& out);
// Returns an evaluation as the caller may see it. The leader adds a batch job's position in the queue.
model::Evaluation redacted_eval(const DutyRef<Evaluations>& current_evaluations, const Redactor& redactor,
                                model::Evaluation eval);

// Checks a name's length and characters. `what` names the object type in the error, for example "policy".
Status check_name(std::string_view what, const std::string& name);
Status check_description(const std::string& description);
// Fails with Nomad's error message if the query's prefix cannot begin a UUID.
Status check_id_prefix(const cluster::QueryOptions& query, std::string_view what);

// Fails with PermissionDenied unless the node registered with `secret`.
Status check_secret(const model::Node& node, const std::string& secret);
// Returns the node if `secret` matches. Fails with NotFound for an unknown node, which makes the client
// register again.
Result<NodePtr> authenticate_node(const State& state, const std::string& id, const std::string& secret);

// Returns true if the caller has quota:read, or access to a namespace that uses the quota.
bool can_read_quota(const State& state, const Caller& caller, std::string_view quota);
// Requires plugin:read, which many CSI methods need in addition to their own capability.
Status may_read_plugins(const Replica& replica, TokenResolver& resolver, const std::string& token);

}  // namespace drover::server
