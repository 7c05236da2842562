// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/acl/default_identities.h"

#include "base/clock.h"
#include "proto/agent/config.pb.h"

namespace drover::server {
namespace {

// `system` is "vault" or "consul".
template <class Block>
DefaultIdentity configured_identity(const google::protobuf::RepeatedPtrField<Block>& blocks,
                                    const std::string& system, const std::string& cluster,
                                    const agentconfig::Identity& (Block::*get)() const) {
    const auto name_in = [&](const std::string& name) {
        return system + "_" + (name.empty() ? "default" : name);
    };
    DefaultIdentity out;
    auto& identity = out.identity;
    identity.set_name(name_in(cluster));
    identity.set_ttl(kHour);
    for (const auto& block : blocks) {
        if (name_in(block.name()) != identity.name()) continue;
        const auto& configured = (block.*get)();
        *identity.mutable_audience() = configured.aud();
        if (configured.has_ttl()) identity.set_ttl(configured.ttl());
        out.ttl_configured = configured.has_ttl();
        identity.set_env(configured.env());
        identity.set_file(configured.file());
        if (configured.file()) identity.set_filepath(configured.filepath());
        out.extra_claims.insert(configured.extra_claims().begin(), configured.extra_claims().end());
    }
    if (identity.audience().empty()) identity.add_audience(system + ".io");
    return out;
}

void add_if_exposed(model::Task& task, const model::WorkloadIdentity& identity) {
    const auto same_name = [&](const auto& own) { return own.name() == identity.name(); };
    if (!identity.env() && !identity.file()) return;
    if (same_name(task.identity()) || std::ranges::any_of(task.identities(), same_name)) return;
    *task.add_identities() = identity;
}

}  // namespace

DefaultIdentity default_vault_identity(const agentconfig::AgentConfig& config, const std::string& cluster) {
    return configured_identity(config.vault(), "vault", cluster, &agentconfig::Vault::default_identity);
}

DefaultIdentity default_task_identity(const agentconfig::AgentConfig& config, const std::string& cluster) {
    return configured_identity(config.consul(), "consul", cluster, &agentconfig::Consul::task_identity);
}

DefaultIdentity default_service_identity(const agentconfig::AgentConfig& config, const std::string& cluster) {
    return configured_identity(config.consul(), "consul", cluster, &agentconfig::Consul::service_identity);
}

void add_exposed_identities(const agentconfig::AgentConfig& config, model::Job& job) {
    for (auto& group : *job.mutable_task_groups())
        for (auto& task : *group.mutable_tasks()) {
            const auto& consul = task.has_consul() ? task.consul() : group.consul();
            if (task.has_consul() || group.has_consul())
                add_if_exposed(task, default_task_identity(config, consul.cluster()).identity);
            if (task.has_vault())
                add_if_exposed(task, default_vault_identity(config, task.vault().cluster()).identity);
        }
}

}  // namespace drover::server
