// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/indexes.h"

#include <boost/unordered/unordered_flat_map.hpp>

namespace drover::server {
namespace {

// Builds the set of row keys for one secondary index value. Sets are built one at a time, because filling
// thousands at once would miss the CPU cache on every key.
RowKeys keys_at(const std::vector<uint32_t>& positions, const std::vector<std::string_view>& keys) {
    constexpr size_t kAhead = 8;
    RowKeys::Builder builder;
    for (size_t i = 0; i < positions.size(); ++i) {
        if (i + 2 * kAhead < positions.size()) __builtin_prefetch(&keys[positions[i + 2 * kAhead]]);
        if (i + kAhead < positions.size()) __builtin_prefetch(keys[positions[i + kAhead]].data());
        builder.add(keys[positions[i]], {});
    }
    return std::move(builder).take();
}

}  // namespace

void update_indexes(std::span<SecondaryIndex> indexes, std::string_view key,
                    std::span<const std::string> before, std::span<const std::string> after) {
    for (size_t i = 0; i < indexes.size(); ++i) {
        if (!before.empty()) {
            if (!after.empty() && before[i] == after[i]) continue;
            RowKeys& keys = indexes[i].edit(before[i]);
            keys.erase(key);
            if (keys.empty()) indexes[i].erase(before[i]);
        }
        if (!after.empty()) indexes[i].edit(after[i]).edit(key);
    }
}

// Works in batches, because allocating buffers for all rows would cost more than the work itself.
bool bulk_load(BulkRows& rows, size_t count, std::span<SecondaryIndex> indexes, const Parallel& parallel) {
    constexpr size_t kBatchRows = 16'384, kParts = 8;
    const size_t width = indexes.size();
    std::vector<std::string> keys, values(std::min(kBatchRows, count) * width);
    std::string last_key;
    // For each index: the positions of the rows that have each value.
    std::vector<boost::unordered_flat_map<std::string, std::vector<uint32_t>>> members(width);
    for (size_t first = 0; first < count; first += kBatchRows) {
        const size_t batch = std::min(kBatchRows, count - first);
        keys.resize(batch);
        parallel(kParts, [&](size_t part) {
            for (size_t i = batch * part / kParts; i < batch * (part + 1) / kParts; ++i)
                keys[i] = rows.describe(first + i, values.data() + i * width);
        });
        if (first > 0 && last_key >= keys.front()) return false;
        if (std::ranges::adjacent_find(keys, std::greater_equal()) != keys.end()) return false;
        last_key = keys.back();
        parallel(width + 1, [&](size_t part) {
            for (size_t i = 0; i < batch; ++i)
                if (part < width)
                    members[part][values[i * width + part]].push_back(static_cast<uint32_t>(first + i));
                else
                    rows.append(first + i, keys[i]);
        });
    }
    const auto all_keys = rows.commit().keys();
    parallel(width, [&](size_t index) {
        for (const auto& [value, positions] : members[index])
            indexes[index].set(value, keys_at(positions, all_keys));
    });
    return true;
}

}  // namespace drover::server
