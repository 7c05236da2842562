// SPDX-License-Identifier: Apache-2.0
#include "agent/task/sign_identity.h"

#include "agent/task/hooks/hook.h"
#include "agent/task/runner_context.h"
#include "ports/cluster_port.h"
#include "proto/cluster/identities.pb.h"

namespace drover::agent {

void prove(ports::ClusterPort& cluster, const Bearer& bearer, std::function<void(Result<Proof>)> done) {
    cluster::SignIdentityRequest request;
    request.set_node_id(bearer.node_id);
    request.set_secret_id(bearer.node_secret);
    request.set_alloc_id(bearer.alloc_id);
    request.set_task(bearer.task);
    request.set_service(bearer.service);
    request.set_identity(bearer.identity);
    std::function<void(Result<cluster::SignIdentityResponse>)> answered =
        [done = std::move(done)](Result<cluster::SignIdentityResponse> answer) {
            if (!answer) return done(std::move(answer).error());
            done(Proof{std::move(*answer->mutable_token()), answer->life_ns()});
        };
    ports::call<cluster::SignIdentityResponse>(cluster, "Identities.Sign", std::move(request),
                                               std::move(answered));
}

void prove_task(TaskControl& task, const std::string& identity, std::function<void(Result<Proof>)> done) {
    const auto& context = *task.context();
    auto* cluster = task.agent().cluster;
    if (!cluster)
        return done(make_error(Code::Unavailable, "no server signs identities").with_retry(Retry::Yes));
    prove(*cluster,
          {.node_id = context.node->id(),
           .node_secret = context.node->secret_id(),
           .alloc_id = context.alloc->id(),
           .task = context.task->name(),
           .service = {},
           .identity = identity},
          [identity, done = std::move(done)](Result<Proof> proof) {
              if (proof) return done(std::move(proof));
              const auto code = proof.error().code();
              const bool final = code == Code::NotFound || code == Code::InvalidArgument;
              done(std::move(proof)
                       .error()
                       .context(fmt::format("identity \"{}\"", identity))
                       .with_retry(final ? Retry::No : Retry::Yes));
          });
}

}  // namespace drover::agent
