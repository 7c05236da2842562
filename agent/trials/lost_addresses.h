// SPDX-License-Identifier: Apache-2.0
// Tracks the addresses at which allocations have ports, and which the machine no longer has. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "model/fwd.h"

namespace drover::agent {

class LostAddresses {
 public:
    // `lost` are those addresses now, and `machine` is the fingerprint. Returns true if apply() has something
    // new.
    bool update(const std::set<std::string>& lost, const model::Node& machine, int64_t now_ns);
    // Reports each as a condition. Asks services to leave one that has been gone for a minute, if the node
    // has another.
    void apply(model::Node& node) const;

 private:
    enum class Stage { MayReturn, NoOther, Leaving };
    struct Lost {
        int64_t since_ns = 0;
        Stage stage = Stage::MayReturn;
        bool operator==(const Lost&) const = default;
    };
    std::map<std::string, Lost> lost_;
};

}  // namespace drover::agent
