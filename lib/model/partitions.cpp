// SPDX-License-Identifier: Apache-2.0
#include "model/partitions.h"

#include <algorithm>

namespace drover::model {

const Partition* find_partition(const Namespace& ns, std::string_view name) {
    const auto& all = ns.runs().partitions();
    const auto found = std::ranges::find(all, name, &Partition::name);
    return found == all.end() ? nullptr : &*found;
}

std::string pool_of(const Namespace& ns, const Partition* partition) {
    if (partition != nullptr && !partition->node_pool().empty()) return partition->node_pool();
    const auto& usual = ns.node_pool_configuration().default_();
    return usual.empty() ? "default" : usual;
}

Partition run_limits_in(const Namespace& ns, std::string_view name) {
    const auto* found = find_partition(ns, name);
    const auto& own = found != nullptr ? *found : Partition::default_instance();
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
