// SPDX-License-Identifier: Apache-2.0
#include "server-lite/admission/partitions.h"

#include <fmt/ranges.h>

#include <ranges>

#include "base/clock.h"
#include "model/equal.h"
#include "model/partitions.h"
#include "model/status.h"
#include "server-lite/admission/limits.h"
#include "server-lite/state/namespaces.h"

namespace drover::server::admission {
namespace {

constexpr std::string_view kNodeClassTarget = "${node.class}", kNodeNameTarget = "${node.unique.name}";

Status validate_default_resources(const auto& settings) {
    constexpr int64_t kDefaultMax = 10'000'000;
    for (const auto& [key, value] : {std::pair("default_cpus_per_gpu", settings.default_cpus_per_gpu()),
                                     {"default_memory_per_gpu", settings.default_memory_per_gpu()},
                                     {"default_memory_per_cpu", settings.default_memory_per_cpu()}})
        if (value < 0 || value > kDefaultMax)
            return make_error(Code::InvalidArgument, "{} is {}, expected 0 to {}", key, value, kDefaultMax);
    return {};
}

Status validate_partition(const model::Partition& partition, int64_t namespace_limit) {
    const auto is_listable = [](const std::string& name) {
        return !name.empty() && name.find_first_of(", \t\n*") == std::string::npos;
    };
    if (!is_listable(partition.name()))
        return Error(Code::InvalidArgument, "expected a name without commas, spaces or asterisks");
    for (const auto& node : partition.nodes())
        if (!is_listable(node) || node.contains('['))
            return make_error(Code::InvalidArgument, "nodes has {:?}, expected one node's name in each item",
                              node);
    const int64_t usual = partition.default_time_limit(), own_limit = partition.max_time_limit();
    if (usual < 0 || own_limit < 0 || partition.priority() < 0)
        return Error(Code::InvalidArgument, "a time limit or the priority is negative");
    if (namespace_limit > 0 && own_limit > namespace_limit)
        return make_error(Code::InvalidArgument, "max_time_limit is {}, but the namespace's is only {}",
                          format_duration(own_limit), format_duration(namespace_limit));
    if (const int64_t most = own_limit > 0 ? own_limit : namespace_limit; most > 0 && usual > most)
        return make_error(Code::InvalidArgument, "default_time_limit is {}, but max_time_limit is only {}",
                          format_duration(usual), format_duration(most));
    return validate_default_resources(partition);
}

void add_partition_constraint(model::Job& job, const model::Constraint& constraint) {
    const auto is_equal = [&](const auto& other) { return model::same_message(other, constraint); };
    if (std::ranges::none_of(job.constraints(), is_equal)) *job.add_constraints() = constraint;
}

void restrict_nodes(model::Job& job, std::string_view attribute, const std::string& names) {
    if (names.empty()) return;
    model::Constraint constraint;
    constraint.set_l_target(std::string(attribute));
    constraint.set_operand("set_contains_any");
    constraint.set_r_target(names);
    add_partition_constraint(job, constraint);
}

void keep_partition(const model::Job& stored, model::Job& job) {
    job.set_node_pool(stored.node_pool());
    for (const auto& one : stored.constraints())
        if (one.operand() == "set_contains_any" &&
            (one.l_target() == kNodeClassTarget || one.l_target() == kNodeNameTarget))
            add_partition_constraint(job, one);
}

}  // namespace

Status validate_partitions(const model::NamespaceRuns& settings) {
    DROVER_CHECK(validate_default_resources(settings));
    if (settings.partitions_size() > kPartitionsMax)
        return make_error(Code::InvalidArgument, "found {} partitions, expected at most {}",
                          settings.partitions_size(), kPartitionsMax);
    std::set<std::string> names;
    for (const auto& partition : settings.partitions()) {
        const auto place = fmt::format("partition {:?}", partition.name());
        DROVER_CHECK(validate_partition(partition, settings.max_time_limit()).context(place));
        if (!names.insert(partition.name()).second)
            return make_error(Code::InvalidArgument, "{} is defined twice: remove one", place);
    }
    if (const auto& usual = settings.default_partition(); !usual.empty() && !names.contains(usual))
        return make_error(Code::InvalidArgument,
                          "default_partition is {:?}, expected the name of a partition block", usual);
    return {};
}

Status apply_partition(const State& state, model::Job& job) {
    const auto ns = state.namespaces.get(job.namespace_());
    if (job.partition().empty() || !ns) return {};
    const auto partition = model::find_partition(*ns, job.partition());
    if (partition && job.priority() == 0 && partition->priority() > 0)
        job.set_priority(std::min(partition->priority(), priority_ceiling(*ns)));
    const auto stored = state.job(job.namespace_(), job.id());
    if (stored && stored->partition() == job.partition() && stored->status() != model::kJobStatusDead) {
        keep_partition(*stored, job);
        return {};
    }
    if (!partition && job.partition().contains(','))
        return make_error(Code::InvalidArgument,
                          "partition is {:?}, expected existing partitions with the same pool and priority, "
                          "which select nodes in the same way",
                          job.partition());
    if (!partition)
        return make_error(
            Code::InvalidArgument, "namespace {:?} has no partition {:?}; it has: [{}]", ns->name(),
            job.partition(),
            fmt::join(ns->runs().partitions() | std::views::transform(&model::Partition::name), ", "));
    const auto pool = model::pool_of(*ns, partition);
    if (!job.node_pool().empty() && job.node_pool() != pool)
        return make_error(Code::InvalidArgument,
                          "node_pool is {:?}, but partition {:?} is in pool {:?}: remove one",
                          job.node_pool(), job.partition(), pool);
    job.set_node_pool(pool);
    restrict_nodes(job, kNodeClassTarget, partition->node_class());
    restrict_nodes(job, kNodeNameTarget, fmt::to_string(fmt::join(partition->nodes(), ",")));
    return {};
}

}  // namespace drover::server::admission
