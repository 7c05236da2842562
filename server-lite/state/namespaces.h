// SPDX-License-Identifier: Apache-2.0
// A namespace's isolation level and quota usage, and the objects that prevent its deletion. Pure.
#pragma once
#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "base/isolation.h"
#include "model/resources.h"
#include "server-lite/state/rows.h"

namespace drover::server {

struct State;

using DeviceModel = std::tuple<std::string, std::string, std::string>;  // vendor, type and name

// Identifies a GPU in the cluster. It is a hash, because every evaluation copies its quota's usage.
uint64_t gpu_key(std::string_view node_id, std::string_view device_id);

// Resource totals of a set of allocations. A GPU counts in full, and once, if they have any share of it.
struct QuotaUse {
    int64_t allocs = 0;
    int64_t cores = 0;
    int64_t ports = 0;
    model::Comparable sum;
    std::map<DeviceModel, int64_t> devices;  // a whole device counts as kDeviceParts
    // The parts that shares take of the GPUs that `devices` counts, by gpu_key().
    std::map<DeviceModel, boost::container::flat_map<uint64_t, int64_t>> shared_gpus;

    QuotaUse() = default;
    QuotaUse(const model::AllocatedResources& of_one, std::string_view node_id);
    explicit QuotaUse(const model::Allocation& alloc)
        : QuotaUse(alloc.allocated_resources(), alloc.node_id()) {}
    void add(const QuotaUse& other, int by = 1);  // pass by = -1 to subtract
    bool shares(uint64_t gpu) const;
};

// Returns true for an allocation that is meant to run. Only these count towards a guarantee.
bool takes_quota(const AllocRecord& record);
// Returns true for an allocation that was told to stop and has not ended. It counts towards a quota's limits
// while its node is up.
inline bool is_stopping(const AllocRecord& record) {
    return record.brief.server_terminal && !record.brief.client_terminal;
}

Isolation isolation_of(const State& state, std::string_view ns);
// Returns the highest priority that the namespace's jobs may have, or INT64_MAX.
int64_t priority_ceiling(const model::Namespace& ns);
// Lists what the namespace's isolation level and priority ceiling refuse in one of the job's groups.
std::vector<std::string> isolation_refusals(const model::Namespace& ns, const model::Job& job,
                                            const model::TaskGroup& group);

// True for the tables whose rows count towards their namespace's stored bytes.
template <class T>
inline constexpr bool kIsPaidFor =
    std::is_same_v<T, Versions> || std::is_same_v<T, Submissions> || std::is_same_v<T, Scaling> ||
    std::is_same_v<T, Variables> || std::is_same_v<T, Volumes> || std::is_same_v<T, CsiVolumes>;

// Adds a row to its namespace's stored bytes (by = 1), or removes it (by = -1). `row` may be null.
template <class T>
void count_stored_bytes(Table<int64_t>& bytes, const typename T::Row* row, int by) {
    if constexpr (kIsPaidFor<T>) {
        if (!row) return;
        std::string_view ns;
        if constexpr (std::is_same_v<T, Variables>)
            ns = row->meta().namespace_();
        else
            ns = row->namespace_();
        if ((bytes.edit(ns) += by * static_cast<int64_t>(row->ByteSizeLong())) == 0) bytes.erase(ns);
    }
}

// Returns a table with the default namespace. Its create index is 0 until the first leader stores it.
Rows<Namespaces> initial_namespaces();

// These sum over all namespaces that share the quota.
QuotaUse use_of_quota(const State& state, std::string_view quota);
QuotaUse stopping_use_of_quota(const State& state, std::string_view quota);  // except on nodes that are down
int64_t stored_bytes_of_quota(const State& state, std::string_view quota);

// Lists what prevents the namespace's deletion, such as "non-terminal jobs".
std::vector<std::string> namespace_contents(const State& state, std::string_view ns);

}  // namespace drover::server
