// SPDX-License-Identifier: Apache-2.0
// Reads a bbolt database, the format of a Nomad client's state.db. Every offset is checked, and time and
// memory are linear in the size of the file.
#pragma once
#include <cstdint>
#include <map>
#include <string_view>

#include "base/result.h"

namespace drover::migrate {

inline constexpr uint64_t kBoltBytesMax = uint64_t{2} << 30;
inline constexpr size_t kBoltEntriesMax = 4'000'000;
inline constexpr int kBoltDepthMax = 64;  // levels of pages, through all nested buckets

struct BoltBucket {
    std::map<std::string_view, std::string_view> values;
    std::map<std::string_view, BoltBucket> buckets;

    // Return an empty value or bucket for a missing key.
    std::string_view value(std::string_view key) const;
    const BoltBucket& bucket(std::string_view key) const;
};

struct BoltFile {
    uint64_t transaction = 0;  // increases with every commit
    BoltBucket root;
};

// Returns the last committed transaction. Its keys and values point into `file`.
Result<BoltFile> parse_bolt(std::string_view file);

}  // namespace drover::migrate
