// SPDX-License-Identifier: Apache-2.0
#include "agent/task/hooks/task_sources.h"

#include "agent/integrations/common/tokens.h"
#include "agent/integrations/consul/client.h"
#include "agent/integrations/vault/client.h"
#include "agent/task/hooks/factories.h"
#include "agent/task/hooks/notify.h"
#include "agent/templates/secret_values.h"
#include "agent/templates/vault_source.h"
#include "base/clock.h"
#include "model/own_variables.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

std::shared_ptr<VaultSource> vault_of(TaskControl& control, const TaskSources& sources, SourceUse use) {
    const auto& context = *control.context();
    const auto vault = sources.vaults.find(context.task->vault().cluster());
    if (!context.task->has_vault() || vault == sources.vaults.end()) return nullptr;
    const int64_t lease_ns = context.client->template_().vault_default_lease_duration();
    return VaultSource::create(control.strand(), {.vault = vault->second,
                                                  .tokens = sources.tokens,
                                                  .owner = {context.alloc->id(), context.task->name()},
                                                  .poll_interval_ns = lease_ns > 0 ? lease_ns : 5 * kMinute,
                                                  .read_once = use == SourceUse::SecretBlocks});
}

}  // namespace

std::shared_ptr<DependencyWatcher> make_task_watcher(TaskControl& control, const TaskSources& sources,
                                                     SourceUse use, DependencyWatcher::OnResult on_result,
                                                     DependencyWatcher::FileVersion version) {
    const auto& context = *control.context();
    const auto& alloc = *context.alloc;
    TaskIdentity identity{
        .node_id = context.node->id(),
        .node_secret = context.node->secret_id(),
        .alloc_id = alloc.id(),
        .task = context.task->name(),
        .job_namespace = alloc.namespace_().empty() ? "default" : alloc.namespace_(),
        .own_variables = model::own_variables(alloc.job().id(), model::root_parent_id(alloc.job()),
                                              alloc.task_group(), context.task->name())};
    auto consul_token = [tokens = sources.tokens, owner = Tokens::Owner(alloc.id(), context.task->name())] {
        const auto token = tokens->find(owner, "consul");
        return token ? token->secret() : std::string();
    };
    auto record_secrets = [store = task_store(control, sources.tokens), on_result = std::move(on_result)](
                              const templates::Dependency& dependency,
                              Result<templates::DependencyData> result) {
        if (result) store.redact(secret_source(dependency), secret_values(dependency, *result));
        on_result(dependency, std::move(result));
    };
    const auto& config = context.client->template_();
    return std::make_shared<DependencyWatcher>(
        control.strand(), sources.pool,
        DependencyWatcher::Sources{.cluster = &sources.cluster,
                                   .consul = find_consul(sources.consuls, context.consul_cluster()),
                                   .consul_token = std::move(consul_token),
                                   .vault = vault_of(control, sources, use),
                                   .consul_max_stale_ns = config.max_stale(),
                                   .consul_wait_ns = config.block_query_wait(),
                                   .use_agent_consul_token = !config.has_use_client_consul_token() ||
                                                             config.use_client_consul_token()},
        std::move(identity), std::move(version), std::move(record_secrets));
}

}  // namespace drover::agent
