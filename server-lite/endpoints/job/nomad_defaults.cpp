// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/nomad_defaults.h"

#include <algorithm>
#include <map>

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
    if (stored.size() <= list.size() || stored.size() > kItemsMax) return;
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
    return model::same_message(identity, expected.identity);
}

void keep_service_defaults(const AgentConfig& config, const std::string& task, const model::Service& stored,
                           model::Service& service) {
    if (service.task_name().empty() && stored.task_name() == task) service.set_task_name(task);
    each_pair_by_name(stored.checks(), *service.mutable_checks(), [&](const auto& before, auto& check) {
        if (check.task_name().empty() && before.task_name() == service.task_name())
            check.set_task_name(before.task_name());
    });
    if (service.provider() == "consul" && !service.has_identity() &&
        is_default_identity(stored.identity(), default_service_identity(config, service.cluster())))
        *service.mutable_identity() = stored.identity();
}

void keep_task_defaults(const AgentConfig& config, const model::TaskGroup& group, const model::Task& stored,
                        model::Task& task) {
    const auto& vault = task.vault().cluster();  // empty without a vault block
    const auto& consul = (task.has_consul() ? task.consul() : group.consul()).cluster();
    keep_equivalent_list(stored.identities(), *task.mutable_identities(), [&](const WorkloadIdentity& one) {
        if (!vault.empty() && one.name() == "vault_" + vault)
            return is_default_identity(one, default_vault_identity(config, vault));
        return !consul.empty() && one.name() == "consul_" + consul &&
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
        if (group.has_scaling()) group.mutable_scaling()->set_id(old.scaling().id());
        each_pair_by_name(old.services(), *group.mutable_services(), [&](const auto& before, auto& service) {
            keep_service_defaults(config, "", before, service);
        });
        each_pair_by_name(old.tasks(), *group.mutable_tasks(), [&](const auto& before, auto& task) {
            keep_task_defaults(config, group, before, task);
        });
    });
}

}  // namespace drover::server
