// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/nomad_defaults.h"

#include <algorithm>
#include <map>

#include "model/connect.h"
#include "model/equal.h"
#include "server-lite/endpoints/acl/default_identities.h"

namespace drover::server {
namespace {

using agentconfig::AgentConfig;
using model::WorkloadIdentity;

// Calls fn(stored item, item) for the items with the same name.
template <class List, class Fn>
void each_pair_by_name(const List& stored, List& list, Fn fn) {
    std::map<std::string_view, const typename List::value_type*> by_name;
    for (const auto& item : stored) by_name.emplace(item.name(), &item);
    for (auto& item : list)
        if (const auto found = by_name.find(item.name()); found != by_name.end()) fn(*found->second, item);
}

// Replaces `list` with `stored` if that only adds items for which is_default() is true, in any order.
template <class List, class IsDefault>
void keep_equivalent_list(const List& stored, List& list, IsDefault is_default) {
    constexpr int kItemsMax = 64;  // the comparison is quadratic
    if (stored.size() < list.size() || stored.size() > kItemsMax) return;
    const auto has = [](const List& in, const auto& item) {
        return std::ranges::any_of(in, [&](const auto& other) { return model::same_message(item, other); });
    };
    if (std::ranges::all_of(list, [&](const auto& item) { return has(stored, item); }) &&
        std::ranges::all_of(stored, [&](const auto& item) { return has(list, item) || is_default(item); }))
        list = stored;
}

bool is_default_identity(const WorkloadIdentity& identity, DefaultIdentity expected) {
    expected.identity.set_name(identity.name());
    expected.identity.set_service_name(identity.service_name());
    if (!expected.ttl_configured && identity.ttl() == 0) expected.identity.clear_ttl();  // Nomad's default
    return model::same_message(identity, expected.identity);
}

void keep_service_defaults(const AgentConfig& config, const std::string& task, const model::Service& stored,
                           model::Service& service) {
    if (service.task_name().empty() && stored.task_name() == task) service.set_task_name(task);
    // Nomad names a check after its service once variables such as ${TASK} are replaced.
    for (int i = 0; i < std::min(stored.checks_size(), service.checks_size()); ++i)
        if (service.checks(i).name().starts_with("service: \"") &&
            service.checks(i).name().find("${") != std::string::npos &&
            stored.checks(i).name() == "service: \"" + service.name() + "\" check")
            service.mutable_checks(i)->set_name(stored.checks(i).name());
    each_pair_by_name(stored.checks(), *service.mutable_checks(), [&](const auto& before, auto& check) {
        if (check.task_name().empty() && before.task_name() == service.task_name())
            check.set_task_name(before.task_name());
    });
    if (service.provider() == "consul" && !service.has_identity() &&
        is_default_identity(stored.identity(), default_service_identity(config, service.cluster())))
        *service.mutable_identity() = stored.identity();
}

// Without this setting Nomad adds no Consul identity to tasks, so a stored one came from the job file.
bool configures_task_identity(const AgentConfig& config, const std::string& cluster) {
    return std::ranges::any_of(config.consul(), [&](const auto& block) {
        return block.has_task_identity() && (block.name().empty() ? "default" : block.name()) == cluster;
    });
}

void keep_task_defaults(const AgentConfig& config, const model::TaskGroup& group, const model::Task& stored,
                        model::Task& task) {
    const auto& vault = task.vault().cluster();  // empty without a vault block
    auto consul = (task.has_consul() ? task.consul() : group.consul()).cluster();
    if (consul.empty() && !task.templates().empty()) consul = "default";  // as in Nomad 1.9
    // Nomad stores neither an empty config block nor the Vault policies, which have no effect.
    if (!stored.has_config() && task.config().fields().empty()) task.clear_config();
    if (stored.has_vault() && task.has_vault() && stored.vault().policies().empty())
        task.mutable_vault()->clear_policies();
    keep_equivalent_list(stored.identities(), *task.mutable_identities(), [&](const WorkloadIdentity& one) {
        if (!vault.empty() && one.name() == "vault_" + vault)
            return is_default_identity(one, default_vault_identity(config, vault));
        return configures_task_identity(config, consul) && one.name() == "consul_" + consul &&
               is_default_identity(one, default_task_identity(config, consul));
    });
    // Nomad puts Consul constraints on the task, and drover on its group.
    keep_equivalent_list(stored.constraints(), *task.mutable_constraints(), [&](const auto& one) {
        return one.l_target().starts_with("${attr.consul.") &&
               std::ranges::any_of(group.constraints(), [&](const auto& other) {
                   return one.l_target() == other.l_target() && model::same_message(one, other);
               });
    });
    each_pair_by_name(stored.services(), *task.mutable_services(), [&](const auto& before, auto& service) {
        keep_service_defaults(config, task.name(), before, service);
    });
}

// Keeps the generated port labels of exposed checks. A new label would replace the allocations.
void keep_exposed_ports(const model::TaskGroup& stored, model::TaskGroup& group) {
    if (stored.networks().empty() || group.networks().empty()) return;
    const auto generated = [](const model::ServiceCheck& check) {
        return check.expose() && check.port_label().starts_with("svc_") &&
               check.port_label().find("_ck_") != std::string::npos;
    };
    auto& ports = *group.mutable_networks(0)->mutable_dynamic_ports();
    std::map<std::string, model::Port*> by_label;
    for (auto& port : ports) by_label[port.label()] = &port;
    bool renamed = false;
    each_pair_by_name(stored.services(), *group.mutable_services(), [&](const auto& before, auto& service) {
        std::map<std::string, std::string> labels;  // from new to stored
        for (int i = 0; i < std::min(before.checks_size(), service.checks_size()); ++i) {
            const auto& label = service.checks(i).port_label();
            const auto& old = before.checks(i).port_label();
            if (generated(before.checks(i)) && generated(service.checks(i)) && by_label.contains(label) &&
                by_label.emplace(old, by_label.at(label)).second)
                labels.emplace(label, old);
        }
        if (labels.empty()) return;
        renamed = true;
        for (const auto& [label, old] : labels) by_label.at(label)->set_label(old);
        for (auto& check : *service.mutable_checks())
            if (labels.contains(check.port_label())) check.set_port_label(labels.at(check.port_label()));
        auto& proxy = *service.mutable_connect()->mutable_sidecar_service()->mutable_proxy();
        for (auto& path : *proxy.mutable_expose()->mutable_paths())
            if (labels.contains(path.listener_port()))
                path.set_listener_port(labels.at(path.listener_port()));
    });
    if (renamed)
        keep_equivalent_list(stored.networks(0).dynamic_ports(), ports, [](const auto&) { return false; });
}

// With a sidecar_task block, Nomad gives the proxy an ordinary task's default resources and log limits.
void keep_sidecar_defaults(const model::SidecarTask& stored, model::Service& service,
                           model::TaskGroup& group) {
    if (!service.connect().has_sidecar_task()) return;
    auto& sidecar = *service.mutable_connect()->mutable_sidecar_task();
    const auto proxy =
        std::ranges::find(*group.mutable_tasks(), model::connect_kind(service), &model::Task::kind);
    if (proxy == group.mutable_tasks()->end()) return;
    model::Resources resources;
    resources.set_cpu(100);
    resources.set_cores(0);
    resources.set_memory_mb(300);
    if (!sidecar.has_resources() && model::same_message(stored.resources(), resources)) {
        *sidecar.mutable_resources() = resources;
        proxy->mutable_resources()->MergeFrom(resources);
    }
    const auto& logs = stored.log_config();
    if (!sidecar.has_log_config() && logs.max_files() == 10 && logs.max_file_size_mb() == 10 &&
        !logs.disabled())
        *proxy->mutable_log_config() = *sidecar.mutable_log_config() = logs;
}

// Keeps the empty consul block that Nomad 1.9 adds. It has no effect if every task has a Consul identity.
void keep_implied_consul(const model::TaskGroup& stored, model::TaskGroup& group) {
    model::Consul implied;
    implied.set_cluster("default");
    if (group.has_consul() || !model::same_message(stored.consul(), implied)) return;
    for (const auto& task : group.tasks())
        if (std::ranges::count(task.identities(), std::string("consul_default"), &WorkloadIdentity::name) ==
            0)
            return;
    *group.mutable_consul() = implied;
}

// Leaves out the settings without effect that Nomad did not store.
void omit_ignored_settings(const model::TaskGroup& stored, model::TaskGroup& group) {
    if (!stored.has_max_client_disconnect()) group.clear_max_client_disconnect();
    if (!stored.has_stop_after_client_disconnect()) group.clear_stop_after_client_disconnect();
    if (!stored.prevent_reschedule_on_lost()) group.set_prevent_reschedule_on_lost(false);
    if (group.has_disconnect() && group.disconnect().lost_after() == 0 &&
        !stored.disconnect().has_lost_after())
        group.mutable_disconnect()->clear_lost_after();
    for (int i = 0; i < std::min(stored.networks_size(), group.networks_size()); ++i)
        if (group.networks(i).mbits() == 0 && !stored.networks(i).has_mbits())
            group.mutable_networks(i)->clear_mbits();
}

// Recognizes the versions that Nomad requires for checks and identities. Every drover client satisfies them.
bool is_nomad_version_default(const model::Constraint& constraint) {
    return constraint.l_target() == "${attr.nomad.version}" && constraint.operand() == "semver" &&
           (constraint.r_target() == ">= 1.4.0" || constraint.r_target() == ">= 1.7.0-a");
}

}  // namespace

void keep_nomad_defaults(const AgentConfig& config, const model::Job& stored, model::Job& job) {
    if (job.has_multiregion()) return;  // all regions must store the same job, whatever they stored before
    each_pair_by_name(stored.task_groups(), *job.mutable_task_groups(), [&](const auto& old, auto& group) {
        keep_equivalent_list(old.constraints(), *group.mutable_constraints(), is_nomad_version_default);
        keep_exposed_ports(old, group);
        omit_ignored_settings(old, group);
        if (group.has_scaling()) group.mutable_scaling()->set_id(old.scaling().id());
        each_pair_by_name(old.services(), *group.mutable_services(), [&](const auto& before, auto& service) {
            keep_service_defaults(config, "", before, service);
            keep_sidecar_defaults(before.connect().sidecar_task(), service, group);
        });
        each_pair_by_name(old.tasks(), *group.mutable_tasks(), [&](const auto& before, auto& task) {
            keep_task_defaults(config, group, before, task);
        });
        keep_implied_consul(old, group);
    });
}

}  // namespace drover::server
