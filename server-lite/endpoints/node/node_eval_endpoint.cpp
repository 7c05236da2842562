// SPDX-License-Identifier: Apache-2.0
// The NodeEvals service: forces evaluations for the jobs on a node.
#include "model/status.h"
#include "proto/cluster/node_evals.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/write_result.h"

namespace drover::server {
namespace {

using cluster::NodeEvaluateRequest;

void evaluate_node(Replica& replica, const NodeEvaluateRequest& r, Reply<cluster::NodeUpdateResponse> done) {
    const auto state = replica.store.snapshot();
    const auto node = state->node(r.id());
    if (!node) return done(make_error(Code::NotFound, "node not found"));
    cluster::NodeUpdateResponse response;
    response.set_node_modify_index(node->modify_index());
    response.mutable_meta()->set_index(state->index);
    auto command = command_for(r.write());
    for (auto& eval : node_evals(replica.runtime, *state, *node, model::kTriggerNodeUpdate)) {
        response.add_eval_ids(eval.id());
        *command.mutable_eval_upsert()->add_evals() = std::move(eval);
    }
    if (response.eval_ids().empty()) return done(std::move(response));
    replica.propose(std::move(command), [response, done = std::move(done)](Result<uint64_t> index) mutable {
        if (!index) return done(std::move(index).error());
        response.mutable_meta()->set_index(*index);
        response.set_eval_create_index(*index);
        done(std::move(response));
    });
}

cluster::NodeUpdateResponse node_was_evaluated(const NodeEvaluateRequest& r, const State& state,
                                               uint64_t index) {
    return node_updated_at(state, r.id(), index);
}

}  // namespace

void register_node_eval_endpoints(Endpoints& e) {
    e.write<NodeEvaluateRequest, cluster::NodeUpdateResponse>(
        "NodeEvals.Make", bind_handler(evaluate_node, e.replica()), node_was_evaluated);
}

}  // namespace drover::server
