// SPDX-License-Identifier: Apache-2.0
// What the task was given, in the driver protocol's terms. Many drivers expect cpu and memory to be there
// always.
#include "agent/task/hooks/hook.h"
#include "agent/task/task_scope.h"
#include "base/strings.h"
#include "cgroup/cgroup.h"
#include "model/image_tasks.h"

namespace drover::agent {
namespace {

sdk::NetworkResource to_sdk(const model::NetworkResource& network) {
    sdk::NetworkResource out;
    out.device = network.device();
    out.cidr = network.cidr();
    out.ip = network.ip();
    out.mbits = static_cast<int32_t>(network.mbits());
    for (const auto& port : network.reserved_ports()) {
        out.reserved_ports.push_back({port.label(), static_cast<int32_t>(port.value())});
    }
    for (const auto& port : network.dynamic_ports()) {
        out.dynamic_ports.push_back({port.label(), static_cast<int32_t>(port.value())});
    }
    return out;
}

// A task that cannot exceed its reservation keeps the kernel's default, and so goes after those that can.
int64_t default_oom_score(const TaskContext& context, const sdk::Resources& resources) {
    const bool may_borrow = resources.memory_max_mb < 0 || resources.memory_max_mb > resources.memory_mb ||
                            model::raised_memory_limit(*context.task, false) > 0;
    if (!may_borrow) return 0;
    const auto parent = cgroup::Cgroup::open(context.cgroup_parent);
    return parent ? parent->oom_score_for(static_cast<uint64_t>(resources.memory_mb) << 20) : 0;
}

// Where a GPU's memory is a NUMA node, CUDA does not start without access to it.
std::string memory_nodes(const model::Node& node, const model::AllocatedTaskResources& task) {
    std::set<std::string> ids = {std::to_string(task.cpu().memory_node())};
    for (const auto& given : task.devices())
        for (const auto& card : given.cards())
            if (const auto own = node.attributes().find("unique.gpu.memory_node." + card);
                own != node.attributes().end())
                ids.insert(own->second);
    return join({ids.begin(), ids.end()}, ",");
}

}  // namespace

Status resources_hook(TaskContext& context) {
    const auto& given = context.alloc->allocated_resources();
    const auto found = given.tasks().find(context.task->name());
    if (found == given.tasks().end()) {
        return make_error(Code::FailedPrecondition, "allocation {} has no resources for task {:?}",
                          context.alloc->id(), context.task->name());
    }
    const auto& task = found->second;
    auto& resources = context.config.resources;
    resources = {};
    resources.cpu_mhz = task.cpu().cpu_shares();
    resources.memory_mb = task.memory().memory_mb();
    resources.memory_max_mb = task.memory().memory_max_mb();
    for (const auto& network : task.networks()) resources.networks.push_back(to_sdk(network));
    for (const auto& port : given.shared().ports()) {
        resources.ports.push_back({port.label(), static_cast<int32_t>(port.value()),
                                   static_cast<int32_t>(port.to()), port.host_ip()});
    }
    auto& linux_resources = resources.linux_resources;
    linux_resources.cpu_shares = resources.cpu_mhz;
    linux_resources.memory_limit_bytes =
        std::max(resources.memory_mb, resources.memory_max_mb) * (int64_t{1} << 20);
    linux_resources.oom_score_adj = default_oom_score(context, resources);
    std::vector<std::string> cores;
    for (const auto core : task.cpu().reserved_cores()) cores.push_back(fmt::format("{}", core));
    linux_resources.cpuset_cpus = join(cores, ",");
    if (cores.empty()) linux_resources.shared_cpus = context.shared_cpus;
    if (task.cpu().has_memory_node()) linux_resources.cpuset_mems = memory_nodes(*context.node, task);
    const int64_t total = context.node->node_resources().cpu().cpu_shares();
    if (total > 0)
        linux_resources.compute_fraction =
            static_cast<double>(resources.cpu_mhz) / static_cast<double>(total);

    if (context.group->networks_size() > 0 && context.group->networks(0).has_dns()) {
        const auto& dns = context.group->networks(0).dns();
        context.config.dns = sdk::DnsConfig{{dns.servers().begin(), dns.servers().end()},
                                            {dns.searches().begin(), dns.searches().end()},
                                            {dns.options().begin(), dns.options().end()}};
    }
    if (context.capabilities.self_contained) return {};
    DROVER_TRY(linux_resources.cpuset_cgroup, make_task_scope(context.cgroup_parent, context.alloc->id(),
                                                              context.task->name(), linux_resources));
    return {};
}

}  // namespace drover::agent
