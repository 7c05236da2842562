// SPDX-License-Identifier: Apache-2.0
// A namespace's quota usage, and the objects that prevent its deletion. Pure.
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

// Resource totals of a set of allocations.
struct QuotaUse {
    int64_t allocs = 0;
    int64_t cores = 0;
    model::Comparable sum;
    // By vendor, type and name. A whole device counts as kDeviceParts.
    std::map<std::tuple<std::string, std::string, std::string>, int64_t> devices;

    QuotaUse() = default;
    explicit QuotaUse(const model::AllocatedResources& of_one);
    void add(const QuotaUse& other, int by = 1);  // pass by = -1 to subtract
};

// An allocation counts against its quota until it is marked to stop or ends. Its replacement can use that
// share immediately, on any node, so a job at its quota limit can still be updated.
bool takes_quota(const AllocRecord& record);

// Returns a table with the default namespace. Its create index is 0 until the first leader stores it.
Rows<Namespaces> initial_namespaces();

// Sums the usage of all namespaces that share the quota.
QuotaUse use_of_quota(const State& state, std::string_view quota);

// Lists what prevents the namespace's deletion, such as "non-terminal jobs".
std::vector<std::string> namespace_contents(const State& state, std::string_view ns);

}  // namespace drover::server
