// SPDX-License-Identifier: Apache-2.0
// While the leader waits for a silent node, it marks the node's service instances, so that lookups on every
// server can omit them. The mark is a metadata key, which servers of all versions store. It goes when the
// node sends its services again.
#pragma once
#include <map>

#include "model/service_lookup.h"
#include "server-lite/state/state.h"

namespace drover::server {

using model::kNodeSilentMeta;

// Returns the index at which one of the node's instances was last marked, or 0 if none is marked.
uint64_t silent_mark_index(const State& state, std::string_view node_id);

// Decides which marked instances one lookup omits.
class SilentInstanceFilter {
 public:
    explicit SilentInstanceFilter(const State& state) : state_(state) {}
    // Returns true if the instance is marked, and its service has a usable one that is not.
    bool omits(const model::ServiceRegistration& instance);

 private:
    const State& state_;
    std::map<std::string, bool> has_alternative_;  // by namespace and service name
};

// Returns true if the instance's `passing_only` hides it from lookups by name.
bool is_hidden_by_checks(const model::ServiceRegistration& instance);

}  // namespace drover::server
