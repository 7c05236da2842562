// SPDX-License-Identifier: Apache-2.0
#include "model/partitions.h"

#include <algorithm>

#include "base/strings.h"

namespace drover::model {

namespace {

bool has_whole_pool(const Partition& partition) {
    return partition.nodes().empty() && partition.node_class().empty();
}

// Returns false if no partition can describe the nodes of both.
bool add_nodes_of(const Partition& other, Partition& into) {
    if (has_whole_pool(into) || has_whole_pool(other)) {
        into.clear_nodes();
        into.clear_node_class();
    } else if (into.nodes().empty() && other.nodes().empty()) {
        into.set_node_class(into.node_class() + "," + other.node_class());
    } else if (into.node_class().empty() && other.node_class().empty()) {
        into.mutable_nodes()->MergeFrom(other.nodes());
    } else {
        return false;
    }
    return true;
}

}  // namespace

std::optional<Partition> find_partition(const Namespace& ns, std::string_view names) {
    const auto& all = ns.runs().partitions();
    std::optional<Partition> joined;
    for (const auto& name : split(names, ',')) {
        const auto found = std::ranges::find(all, name, &Partition::name);
        if (found == all.end()) return std::nullopt;
        if (!joined) {
            joined = *found;
            continue;
        }
        if (found->priority() != joined->priority() || pool_of(ns, *found) != pool_of(ns, joined) ||
            !add_nodes_of(*found, *joined))
            return std::nullopt;
        const int64_t limit = found->max_time_limit();
        if (limit > 0 && (joined->max_time_limit() == 0 || limit < joined->max_time_limit()))
            joined->set_max_time_limit(limit);
    }
    return joined;
}

std::string pool_of(const Namespace& ns, const std::optional<Partition>& partition) {
    if (partition && !partition->node_pool().empty()) return partition->node_pool();
    const auto& usual = ns.node_pool_configuration().default_();
    return usual.empty() ? "default" : usual;
}

Partition run_limits_in(const Namespace& ns, std::string_view name) {
    const auto own = find_partition(ns, name).value_or(Partition());
    const auto& runs = ns.runs();
    const auto either = [](int64_t first, int64_t second) { return first > 0 ? first : second; };
    const auto at_most = [](int64_t value, int64_t most) { return most > 0 ? std::min(value, most) : value; };
    Partition limits;
    limits.set_max_time_limit(
        at_most(either(own.max_time_limit(), runs.max_time_limit()), runs.max_time_limit()));
    limits.set_default_time_limit(
        at_most(either(either(own.default_time_limit(), runs.default_time_limit()), limits.max_time_limit()),
                limits.max_time_limit()));
    limits.set_default_cpus_per_gpu(either(own.default_cpus_per_gpu(), runs.default_cpus_per_gpu()));
    limits.set_default_memory_per_gpu(either(own.default_memory_per_gpu(), runs.default_memory_per_gpu()));
    limits.set_default_memory_per_cpu(either(own.default_memory_per_cpu(), runs.default_memory_per_cpu()));
    return limits;
}

}  // namespace drover::model
