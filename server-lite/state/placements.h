// SPDX-License-Identifier: Apache-2.0
// The recent changes to one node's desired allocations. A client that is nearly up to date receives only
// these, so an update's cost does not grow with the node's allocation count. Not stored in snapshots. Pure.
#pragma once
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace drover::server {

struct Placements {
    using Ptr = std::shared_ptr<const Placements>;
    static constexpr int kKept = 32;

    uint64_t since = 0;            // index of the node's previous change
    std::vector<std::string> ids;  // allocations that were placed, changed or removed
    Ptr before;                    // the previous change; null for the oldest change that is still kept
    int length = 1;

    static Ptr after(Ptr last, uint64_t since, std::vector<std::string> ids) {
        if (last && last->length == kKept) last = newest(last, kKept / 4);
        const int length = last ? last->length + 1 : 1;
        return std::make_shared<const Placements>(Placements{since, std::move(ids), std::move(last), length});
    }

    // Copies the newest `count` changes.
    static Ptr newest(const Ptr& last, int count) {
        return count == 0 ? nullptr : after(newest(last->before, count - 1), last->since, last->ids);
    }

    // Returns the allocations changed after `index`, or nullopt if the history does not reach back that far.
    std::optional<std::set<std::string>> ids_after(uint64_t index) const {
        std::set<std::string> out;
        for (const auto* change = this; change; change = change->before.get()) {
            out.insert(change->ids.begin(), change->ids.end());
            if (change->since <= index) return out;
        }
        return std::nullopt;
    }
};

}  // namespace drover::server
