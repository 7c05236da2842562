// SPDX-License-Identifier: Apache-2.0
// Bounds a node's free capacity at later times, so that a forecast can rule out a start time without running
// the scheduler. The bound is never below what add_reserved_usage() leaves. Pure.
#pragma once
#include "server-lite/scheduler/hardware/amounts.h"
#include "server-lite/scheduler/hardware/hardware.h"
#include "server-lite/scheduler/quota/reservation.h"

namespace drover::server {

// One node's placements, each with its reservation.
using ReservedPlacements = std::vector<std::pair<const model::Forecast*, const model::Allocation*>>;

class NodeOutlook {
 public:
    NodeOutlook(const model::Node& node, const Hardware& hardware, const NodeUsage& usage,
                const std::vector<AllocEnding>& endings, const ReservedPlacements& reserved);

    // Returns false if `count` allocations cannot fit during `window`, even after all that end by its start.
    bool might_fit(const Amounts& need, int64_t count, RunWindow window) const;

 private:
    struct Use {
        model::Comparable plain;
        std::vector<std::pair<size_t, int64_t>> devices;  // index in Hardware::devices, and parts
    };
    Use use_of(const model::Allocation& alloc, const Hardware& hardware);

    const model::Node* node_;
    Amounts free_;
    std::vector<int64_t> free_parts_;  // per device
    std::vector<std::pair<AllocEnding, Use>> running_;
    std::vector<std::pair<const model::Forecast*, Use>> reserved_;
    // The node no longer reports a held device, or has parents and parts. Sums of free parts then bound
    // nothing.
    bool is_unbounded_ = false;
};

}  // namespace drover::server
