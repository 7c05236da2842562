// SPDX-License-Identifier: Apache-2.0
// What there is in a namespace: what its allocations take of a quota, which the state keeps for each, and
// what stands in the way of deleting it. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "model/resources.h"
#include "server-lite/state/rows.h"

namespace drover::server {

struct State;

// Sums over allocations.
struct QuotaUse {
    int64_t allocs = 0;
    int64_t cores = 0;
    model::Comparable sum;
    std::map<std::tuple<std::string, std::string, std::string>, int64_t> devices;  // by vendor, type and name

    QuotaUse() = default;
    explicit QuotaUse(const model::AllocatedResources& of_one);
    void add(const QuotaUse& other, int by = 1);  // -1: subtract
};

// Whether an allocation counts: until it is told to stop, or has ended. So its successor has its share at
// once, on whatever node, and a job can be updated that uses up its quota.
bool takes_quota(const AllocRecord& record);

// The namespace that there always is. Its create index is 0 until the first leader has written it.
Rows<Namespaces> initial_namespaces();

// Of all the namespaces that have the quota.
QuotaUse use_of_quota(const State& state, std::string_view quota);

// In words: "non-terminal jobs"; none: it may be deleted.
std::vector<std::string> namespace_contents(const State& state, std::string_view ns);

}  // namespace drover::server
