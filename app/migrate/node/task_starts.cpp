// SPDX-License-Identifier: Apache-2.0
#include "migrate/node/task_starts.h"

#include "base/strings.h"
#include "base/uuid.h"
#include "migrate/start/start_check.h"

namespace drover::migrate {
namespace {

// Returns what is known of the node without fingerprinting it.
std::shared_ptr<const model::Node> configured_node(const NodeContext& from, const std::string& id) {
    const auto& client = from.config.client();
    auto node = std::make_shared<model::Node>();
    node->set_id(id);
    node->set_name(from.config.name());
    node->set_datacenter(from.config.datacenter());
    node->set_node_class(client.node_class());
    node->set_node_pool(client.node_pool().empty() ? "default" : client.node_pool());
    *node->mutable_meta() = client.meta();
    for (const auto& [key, value] : string_map(from.nomad.meta)) (*node->mutable_meta())[key] = value;
    for (const auto& volume : client.host_volume())
        (*node->mutable_host_volumes())[volume.name()].set_path(volume.path());
    return node;
}

}  // namespace

void check_task_starts(const NodeContext& node, const std::vector<agent::PluginBlock>& plugins,
                       const std::vector<ConvertedAlloc>& allocs, NodeMove& summary) {
    const auto self = configured_node(node, summary.node_id);
    std::vector<TaskToStart> tasks;
    for (size_t at = 0; at < allocs.size(); ++at) {
        const auto& from = node.nomad.allocs[at];
        if (from.ended()) continue;
        const auto alloc = std::make_shared<const model::Allocation>(allocs[at].alloc);
        for (const auto& task : from.group().tasks()) {
            const auto& stored = from.tasks.at(task.name());
            tasks.push_back(
                {alloc, self, task.name(), stored.running(), string_map(member(stored.config(), "Env"))});
            if (!stored.running()) continue;
            for (const auto& mount : member(stored.config(), "Mounts"))
                tasks.back().mounts[string_member(mount, "RequestName")] =
                    valid_utf8(string_member(mount, "HostPath"));
        }
    }
    const auto verdicts = check_starts(node.config, plugins, tasks);
    if (!verdicts)
        return summary.start_problems.push_back("cannot check the tasks: " + verdicts.error().message());
    for (size_t at = 0; at < tasks.size(); ++at) {
        const auto& verdict = (*verdicts)[at];
        const auto task = fmt::format("allocation {} of job {:?}: task {:?}", short_id(tasks[at].alloc->id()),
                                      tasks[at].alloc->job_id(), tasks[at].name);
        if (verdict.kind == StartVerdict::Refused)
            summary.start_problems.push_back(
                fmt::format("{} could not start again: {}", task, verdict.reason));
        else if (verdict.kind != StartVerdict::Starts)
            summary.warnings.push_back(fmt::format("{} was not fully checked: {}", task, verdict.reason));
    }
}

}  // namespace drover::migrate
