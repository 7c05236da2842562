// SPDX-License-Identifier: Apache-2.0
// The last changes of what is desired on one node. A client that is nearly up to date gets only these, so
// that the thousandth allocation of a node costs what its first did. Not in snapshots. Pure.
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

    uint64_t since = 0;            // the index of the node's change before this one
    std::vector<std::string> ids;  // of the allocations that were placed, changed or removed
    Ptr before;                    // null: forgotten
    int length = 1;

    static Ptr after(Ptr last, uint64_t since, std::vector<std::string> ids) {
        if (last && last->length == kKept) last = newest(last, kKept / 4);
        const int length = last ? last->length + 1 : 1;
        return std::make_shared<const Placements>(Placements{since, std::move(ids), std::move(last), length});
    }

    // A copy of so many changes, without those before them.
    static Ptr newest(const Ptr& last, int count) {
        return count == 0 ? nullptr : after(newest(last->before, count - 1), last->since, last->ids);
    }

    // What this change and those before it have touched after that index; nullopt: not all of it is known.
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
