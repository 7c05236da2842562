// SPDX-License-Identifier: Apache-2.0
// Garbage collection of an image store.
#pragma once
#include <optional>
#include <set>

#include "drivers/images/retention.h"

namespace drover::drivers::images {

struct Collected {
    bool freed_space = false;
    std::optional<int64_t> next_ns;  // see Store::collect()
};

// Deletes the images that have been unused for their record_delay_ns(), and while space is low also younger
// ones, least recently used first. Never deletes an image that is pinned or has no delay.
Result<Collected> collect_garbage(const Catalog& catalog, const Retention& own);
// Does the same for a full disk, as if every delay were 0, unless `own` has none. Returns whether it freed
// any space.
Result<bool> reclaim_space(const Catalog& catalog, const Retention& own);

// The caller of these holds the lock exclusively.
// Returns whether a task or a prefetch holds this image.
Result<bool> is_image_held(const Catalog& catalog, const std::string& image_id);
// Returns the keys of the records that are in use.
Result<std::set<std::string>> records_in_use(const Catalog& catalog);

}  // namespace drover::drivers::images
