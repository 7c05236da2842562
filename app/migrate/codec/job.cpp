// SPDX-License-Identifier: Apache-2.0
// See job.h.
#include "migrate/codec/job.h"

#include <snappy.h>

#include "model/canonicalize.h"
#include "model/connect.h"
#include "model/status.h"
#include "model/validate.h"
#include "proto/model/job.pb.h"

namespace drover::migrate {
namespace {

constexpr size_t kPayloadBytesMax = 1u << 20;  // Nomad accepts 16 KiB

Status decompress_payload(model::Job& job) {
    if (job.payload().empty()) return {};
    const std::string packed = job.payload();
    size_t size = 0;
    if (snappy::GetUncompressedLength(packed.data(), packed.size(), &size) && size <= kPayloadBytesMax &&
        snappy::Uncompress(packed.data(), packed.size(), job.mutable_payload()))
        return {};
    return make_error(Code::DataLoss, "job {:?}: expected a Snappy-compressed payload of at most {} bytes",
                      job.id(), kPayloadBytesMax);
}

template <class List, class Predicate>
void erase_items(List& list, Predicate predicate) {
    list.erase(std::remove_if(list.begin(), list.end(), predicate), list.end());
}

// Removes the constraints that Nomad adds and drover adds differently or does not need.
void remove_implied_constraints(model::TaskGroup& group) {
    bool identity_signals = false;  // only drover counts them among the required signals
    for (auto& task : *group.mutable_tasks()) {
        if (task.kind().starts_with("connect-") && !task.kind().starts_with("connect-native"))
            erase_items(*task.mutable_constraints(), [](const model::Constraint& one) {
                return one.l_target().starts_with("${attr.consul.");
            });
        for (const auto& identity : task.identities()) identity_signals |= identity.change_mode() == "signal";
    }
    const bool transparent = model::transparent_service_of(group) != nullptr;
    erase_items(*group.mutable_constraints(), [&](const model::Constraint& one) {
        const auto& name = one.l_target();
        return name == "${attr.plugins.secrets.nomad.version}" ||
               name == "${attr.plugins.secrets.vault.version}" ||
               (identity_signals && name == "${attr.os.signals}") ||
               (transparent && (name == "${attr.plugins.cni.version.consul-cni}" ||
                                (name == "${attr.nomad.version}" && one.r_target() == ">= 1.8.0-dev")));
    });
}

void normalize_connect(model::Service& service) {
    auto& connect = *service.mutable_connect();
    if (connect.gateway().has_proxy())
        for (auto& [name, bind] :
             *connect.mutable_gateway()->mutable_proxy()->mutable_envoy_gateway_bind_addresses())
            bind.set_name(name);
    if (!connect.sidecar_service().has_proxy()) return;
    auto& proxy = *connect.mutable_sidecar_service()->mutable_proxy();
    for (auto& upstream : *proxy.mutable_upstreams())
        if (upstream.mesh_gateway().mode().empty()) upstream.clear_mesh_gateway();
    // canonicalize() adds the paths of exposed checks again.
    for (const auto& check : service.checks())
        if (check.expose())
            erase_items(*proxy.mutable_expose()->mutable_paths(), [&](const auto& path) {
                return path.listener_port() == check.port_label() && path.path() == check.path();
            });
}

// Nomad 1.9 gives every group an empty consul block, which in drover would give each task a Consul token.
// Removes it unless Nomad gave them all one too.
void remove_implied_consul(model::TaskGroup& group) {
    const auto& consul = group.consul();
    const auto has_token = [](const model::Task& task) {
        return std::ranges::any_of(task.identities(),
                                   [](const auto& one) { return one.name() == "consul_default"; });
    };
    if ((consul.cluster().empty() || consul.cluster() == "default") && consul.namespace_().empty() &&
        consul.partition().empty() && !std::ranges::all_of(group.tasks(), has_token))
        group.clear_consul();
}

void normalize_group(model::TaskGroup& group) {
    remove_implied_consul(group);
    remove_implied_constraints(group);
    for (auto& service : *group.mutable_services())
        if (service.has_connect()) normalize_connect(service);
    if (group.has_disconnect() && group.disconnect().lost_after() == 0)
        group.mutable_disconnect()->clear_lost_after();
    if (group.has_scaling()) {
        group.mutable_scaling()->clear_create_index();
        group.mutable_scaling()->clear_modify_index();
    }
}

// Removes the all-zero blocks that Nomad 1.9 stores in system and sysbatch jobs.
void remove_zero_policies(model::Job& job) {
    if (job.update().stagger() == 0 && job.update().max_parallel() == 0) job.clear_update();
    for (auto& group : *job.mutable_task_groups())
        if (group.reschedule_policy().attempts() == 0 && !group.reschedule_policy().unlimited())
            group.clear_reschedule_policy();
}

}  // namespace

Status normalize_job(model::Job& job) {
    DROVER_CHECK(model::check_size(job).context(fmt::format("job {:?}", job.id())));
    DROVER_CHECK(decompress_payload(job));
    for (auto& group : *job.mutable_task_groups()) normalize_group(group);
    if (model::runs_on_every_node(job.type())) remove_zero_policies(job);
    model::canonicalize(job);
    return {};
}

}  // namespace drover::migrate
