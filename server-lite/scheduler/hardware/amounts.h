// SPDX-License-Identifier: Apache-2.0
// Resource totals, for ruling out nodes without running the scheduler. The comparison is optimistic: it
// ignores ports, cores and device models. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

struct Amounts {
    model::Comparable plain;
    int64_t device_parts = 0;
    int64_t replicas = 1;  // of free amounts: how many requests for a whole device one device can serve

    // Returns the least that one allocation of the group takes.
    static Amounts needed_by(const model::TaskGroup& group);
    static Amounts free_on(const model::Node& node, const NodeUsage& usage);

    void add(const model::Allocation& alloc, int sign = 1);
    // Lowers each total to at most the other's.
    void lower_to(const Amounts& other);
    bool covers(const Amounts& need, int64_t times = 1) const {
        return (need.device_parts == 0 || device_parts >= need.device_parts / replicas * times) &&
               plain.cpu >= need.plain.cpu * times && plain.memory_mb >= need.plain.memory_mb * times &&
               plain.disk_mb >= need.plain.disk_mb * times;
    }
};

}  // namespace drover::server
