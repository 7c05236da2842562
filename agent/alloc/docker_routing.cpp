// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/docker_routing.h"

#include "agent/host/plugin_host.h"
#include "base/strings.h"
#include "model/image_tasks.h"
#include "model/status.h"

namespace drover::agent {
namespace {

void route_to_oci(model::Allocation& alloc) {
    for (auto& group : *alloc.mutable_job()->mutable_task_groups())
        for (auto& task : *group.mutable_tasks())
            if (task.driver() == model::kDockerDriver) task.set_driver(model::kOciDriver);
}

bool has_task_with_driver(const model::Allocation& alloc, std::string_view driver) {
    const auto* group = model::find_group(alloc.job(), alloc.task_group());
    return group != nullptr && std::ranges::any_of(group->tasks(), [&](const model::Task& task) {
               return task.driver() == driver;
           });
}

}  // namespace

void advertise_driver(const agentconfig::Client& client, const DriverStatus& status, model::Node& node) {
    const bool routed = client.docker_driver() == model::kOciDriver;
    if (routed && status.name == model::kDockerDriver) return;
    PluginHost::apply(status, node);
    if (!routed || status.name != model::kOciDriver) return;
    DriverStatus alias = status;
    alias.name = model::kDockerDriver;
    alias.description += " (served by the oci plugin)";
    alias.attributes = {{model::kDockerServedBy, model::kOciDriver}};
    for (const auto& [key, value] : status.attributes)
        if (key.starts_with("driver.oci"))
            alias.attributes[replace_all(key, "driver.oci", "driver.docker")] = value;
    PluginHost::apply(alias, node);
}

void route_docker_tasks(const agentconfig::Client& client, model::Allocation& alloc) {
    if (client.docker_driver() == model::kOciDriver) route_to_oci(alloc);
}

std::shared_ptr<const model::Allocation> keep_docker_routing(
    const model::Allocation& current, std::shared_ptr<const model::Allocation> update) {
    // Servers never change a task's driver in place, so only routing explains this difference.
    if (!has_task_with_driver(*update, model::kDockerDriver) ||
        has_task_with_driver(current, model::kDockerDriver))
        return update;
    auto routed = std::make_shared<model::Allocation>(*update);
    route_to_oci(*routed);
    return routed;
}

}  // namespace drover::agent
