// SPDX-License-Identifier: Apache-2.0
#include "cli/plugin/run/local_task.h"

#include <set>

#include "agent/task/hooks/user_hook.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "model/canonicalize.h"
#include "proto/agent/config.pb.h"
#include "proto/model/model.pb.h"
#include "proto/model/options.pb.h"

namespace drover::cli {
namespace {

// Uses reflection, so that a new job field is reported until it is listed as applied.
void add_ignored(const google::protobuf::Message& block, std::string_view prefix,
                 const std::set<std::string>& applied, std::vector<std::string>& out) {
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    block.GetReflection()->ListFields(block, &fields);
    for (const auto* field : fields) {
        const std::string& hcl_name = field->options().GetExtension(model::hcl).name();
        const std::string name = hcl_name.empty() ? field->name() : hcl_name;
        if (!applied.contains(name)) out.push_back(fmt::format("{}.{}", prefix, name));
    }
}

}  // namespace

Result<TaskIndex> select_task(const model::Job& job, const std::string& driver, const std::string& name) {
    std::vector<TaskIndex> matches;
    std::vector<std::string> all;
    for (int g = 0; g < job.task_groups_size(); ++g) {
        for (int t = 0; t < job.task_groups(g).tasks_size(); ++t) {
            const auto& task = job.task_groups(g).tasks(t);
            const std::string path = job.task_groups(g).name() + "/" + task.name();
            all.push_back(fmt::format("{} (driver {:?})", path, task.driver()));
            if (task.driver() == driver && (name.empty() || name == task.name() || name == path))
                matches.push_back({g, t});
        }
    }
    if (matches.size() == 1) return matches[0];
    return make_error(Code::InvalidArgument,
                      "expected one task{} with driver {:?}, found {}. The job has: {}{}",
                      name.empty() ? "" : fmt::format(" named {:?}", name), driver, matches.size(),
                      join(all, ", "), matches.empty() ? "" : ". Select one with -task");
}

std::vector<std::string> ignored_settings(const model::Job& job, TaskIndex index) {
    const auto& group = job.task_groups(index.group);
    const auto& task = group.tasks(index.task);
    std::vector<std::string> out;
    add_ignored(job, "job", {"group", "id", "meta", "name", "namespace", "region"}, out);
    add_ignored(group, "group", {"meta", "name", "task"}, out);
    add_ignored(
        task, "task",
        {"config", "driver", "env", "kill_signal", "kill_timeout", "meta", "name", "resources", "user"}, out);
    add_ignored(task.resources(), "task.resources", {"cpu", "memory", "memory_max", "secrets"}, out);
    for (const auto& other_group : job.task_groups())
        for (const auto& other : other_group.tasks())
            if (&other != &task) out.push_back(fmt::format("task {}/{}", other_group.name(), other.name()));
    return out;
}

agent::TaskContext place_task(const model::Job& job, TaskIndex index, std::shared_ptr<const model::Node> node,
                              const agentconfig::Client& client, sdk::Capabilities capabilities) {
    const auto alloc = std::make_shared<model::Allocation>();
    *alloc->mutable_job() = job;
    model::canonicalize(*alloc->mutable_job());
    auto& group = *alloc->mutable_job()->mutable_task_groups(index.group);
    auto& task = *group.mutable_tasks(index.task);
    group.clear_networks();
    task.clear_log_config();
    alloc->set_id(new_uuid());
    alloc->set_name(fmt::format("{}.{}[0]", alloc->job().id(), group.name()));
    alloc->set_namespace_(alloc->job().namespace_());
    alloc->set_job_id(alloc->job().id());
    alloc->set_task_group(group.name());
    auto& resources = (*alloc->mutable_allocated_resources()->mutable_tasks())[task.name()];
    resources.mutable_cpu()->set_cpu_shares(task.resources().cpu());
    resources.mutable_memory()->set_memory_mb(task.resources().memory_mb());
    resources.mutable_memory()->set_memory_max_mb(task.resources().memory_max_mb());
    constexpr uint32_t kNobody = 65534;  // an ID from the dynamic range might belong to a local agent's task
    const bool dynamic_user = capabilities.dynamic_workload_users && task.user().empty();
    return {.alloc = alloc,
            .group = &group,
            .task = &task,
            .node = std::move(node),
            .capabilities = std::move(capabilities),
            .dir = agent::AllocDir(client.alloc_dir(), alloc->id(), client.alloc_mounts_dir()),
            .region = alloc->job().region(),
            .cgroup_parent = client.cgroup_parent(),
            .fifo_dir = client.state_dir() + "/fifos/" + alloc->id(),
            .client = &client,
            .dynamic_user = dynamic_user ? kNobody : 0};
}

Status prepare_task(agent::TaskContext& context) {
    DROVER_CHECK(make_dirs(context.client->alloc_dir(), 0711));
    DROVER_CHECK(make_dirs(context.fifo_dir));
    DROVER_CHECK(context.dir.build());
    for (const auto hook :
         {agent::resolve_users, agent::task_dir_hook, agent::isolation_hook, agent::resources_hook})
        DROVER_CHECK(hook(context));
    context.config.id =
        fmt::format("{}/{}/{}", context.alloc->id(), context.task->name(), short_id(new_uuid()));
    return {};
}

}  // namespace drover::cli
