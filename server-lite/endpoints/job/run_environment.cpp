// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/run_environment.h"

#include "model/private_environment.h"
#include "proto/cluster/runs.pb.h"
#include "server-lite/admission/namespace_rules.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/runs/runs.h"

namespace drover::server {
namespace {

Status check_private_environment(const Replica& replica, const model::Job& job, size_t bytes) {
    const auto has_init = [&](const model::TaskGroup& group) { return has_init_task(job, group.name()); };
    if (!is_run(job) || job.has_multiregion() || std::ranges::none_of(job.task_groups(), has_init))
        return Error(Code::InvalidArgument,
                     "a private environment needs a batch job with an init block that is not periodic, "
                     "parameterized or multiregion");
    if (bytes > model::kPrivateEnvironmentBytesMax)
        return make_error(Code::InvalidArgument,
                          "the environment has {} bytes, expected at most {}: unset its largest variables",
                          bytes, model::kPrivateEnvironmentBytesMax);
    return admission::check_stored_bytes(*replica.store.snapshot(), job.namespace_(), replica.region, bytes);
}

Result<cluster::RunEnvironmentResponse> read_private_environment(
    const State& state, const Keyring& keyring, const cluster::RunEnvironmentRequest& request) {
    DROVER_CHECK(authenticate_node(state, request.node_id(), request.secret_id()));
    const auto record = state.alloc(request.alloc_id());
    if (!record || record->brief.node_id != request.node_id() || record->brief.client_terminal)
        return make_error(Code::PermissionDenied, "allocation {} does not run on this node",
                          request.alloc_id());
    const auto key =
        pair_key(record->brief.ns, model::private_environment_path(record->job->private_environment().id()));
    const auto stored = state.variables.get(key);
    if (!stored)
        return Error(Code::NotFound, "the run's private environment has been removed: submit it again");
    cluster::RunEnvironmentResponse response;
    DROVER_TRY(*response.mutable_entries(), keyring.decrypt(stored->key_id(), stored->items(), key));
    return response;
}

}  // namespace

void add_private_environment(Replica& replica, const EnvironmentKeys& keys, cmd::JobUpsert upsert,
                             std::string entries, Reply<cmd::JobUpsert> done) {
    if (const auto valid = check_private_environment(replica, upsert.job(), entries.size()); !valid)
        return done(valid.error());
    const auto rotator = keys.rotator();
    if (!rotator) return done(no_leader_error());
    auto& reference = *upsert.mutable_job()->mutable_private_environment();
    reference.set_id(replica.runtime.new_uuid());
    reference.set_owner(upsert.job().submitter());
    rotator->active([&keyring = keys.keyring, upsert = std::move(upsert), entries = std::move(entries),
                     done = std::move(done)](const Result<std::string>& key_id) mutable {
        if (!key_id) return done(key_id.error());
        auto& change = *upsert.mutable_private_environment();
        change.set_namespace_(upsert.job().namespace_());
        change.set_path(model::private_environment_path(upsert.job().private_environment().id()));
        auto encrypted = keyring.encrypt(*key_id, entries, pair_key(change.namespace_(), change.path()));
        if (!encrypted) return done(encrypted.error());
        change.set_key_id(*key_id);
        change.set_items(std::move(*encrypted));
        done(std::move(upsert));
    });
}

void register_run_environment_endpoint(Endpoints& e, const Keyring& keyring) {
    e.handle<cluster::RunEnvironmentRequest, cluster::RunEnvironmentResponse>(
        "Runs.Environment", [&replica = e.replica(), &keyring](const auto& request, const auto& done) {
            done(read_private_environment(*replica.store.snapshot(), keyring, *request));
        });
}

}  // namespace drover::server
