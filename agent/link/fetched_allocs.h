// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <map>
#include <string>
#include <vector>

#include "proto/model/allocation.pb.h"

namespace drover::agent {

// Moves the allocation from `ids` to `fetched`, unless it is older than the list says.
inline void keep_if_wanted(model::Allocation& alloc, const std::map<std::string, uint64_t>& list,
                           std::vector<std::string>& ids, std::vector<model::Allocation>& fetched) {
    const auto listed = list.find(alloc.id());
    if (listed == list.end() || alloc.alloc_modify_index() < listed->second) return;
    if (std::erase(ids, alloc.id()) > 0) fetched.push_back(std::move(alloc));
}

}  // namespace drover::agent
