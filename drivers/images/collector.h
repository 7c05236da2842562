// SPDX-License-Identifier: Apache-2.0
// Garbage collection of an image store.
#pragma once
#include <optional>
#include <set>

#include "drivers/images/catalog.h"

namespace drover::drivers::images {

struct Collected {
    bool freed_space = false;
    std::optional<int64_t> next_ns;  // see Store::collect()
};

// Deletes the images that have been unused for `delay_ns`, and while space is low also younger ones, least
// recently used first. Without a delay, deletes only what belongs to no image. Never deletes a pinned image.
Result<Collected> collect_garbage(const Catalog& catalog, std::optional<int64_t> delay_ns);

// Returns the keys of the records that are in use. The caller holds the lock.
Result<std::set<std::string>> records_in_use(const Catalog& catalog);

}  // namespace drover::drivers::images
