// SPDX-License-Identifier: Apache-2.0
#include "agent/task/sign_identity.h"

#include "agent/task/hooks/hook.h"
#include "proto/cluster/identities.pb.h"

namespace drover::agent {
namespace {

void request_signature(ports::ClusterPort& cluster, cluster::SignIdentityRequest request, OnSigned done) {
    using Response = cluster::SignIdentityResponse;
    ports::call<Response>(cluster, "Identities.Sign", std::move(request), [done](Result<Response> response) {
        if (!response) return done(std::move(response).error());
        done(SignedIdentity{std::move(*response->mutable_token()), response->life_ns()});
    });
}

}  // namespace

void sign_task_identity(ports::ClusterPort& cluster, const TaskContext& task, const std::string& identity,
                        OnSigned done) {
    cluster::SignIdentityRequest request;
    request.set_node_id(task.node->id());
    request.set_secret_id(task.node->secret_id());
    request.set_alloc_id(task.alloc->id());
    request.set_task(task.task->name());
    request.set_identity(identity);
    request_signature(cluster, std::move(request), [identity, done](Result<SignedIdentity> result) {
        if (result) return done(std::move(result));
        auto error = std::move(result).error().context(fmt::format("identity \"{}\"", identity));
        const bool permanent = error.code() == Code::NotFound || error.code() == Code::InvalidArgument;
        done(std::move(error).with_retry(permanent ? Retry::No : Retry::Yes));
    });
}

void sign_service_identity(ports::ClusterPort& cluster, const Identity& node, const std::string& alloc_id,
                           const model::Service& service, OnSigned done) {
    cluster::SignIdentityRequest request;
    request.set_node_id(node.node_id);
    request.set_secret_id(node.secret_id);
    request.set_alloc_id(alloc_id);
    request.set_service(service.name());
    request.set_identity("consul_" + (service.cluster().empty() ? "default" : service.cluster()));
    request_signature(cluster, std::move(request), std::move(done));
}

OnSigned token_only(std::function<void(Result<std::string>)> done) {
    return [done = std::move(done)](Result<SignedIdentity> result) {
        if (!result) return done(std::move(result).error());
        done(std::move(result->token));
    };
}

}  // namespace drover::agent
