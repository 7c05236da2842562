// SPDX-License-Identifier: Apache-2.0
// The event stream's buffer of recent changes, grouped by log entry. It is in memory only, and log replay
// refills it after a restart. The apply thread writes it, and any thread may read. A slow reader sees a gap
// and never blocks the writer.
#pragma once
#include <deque>
#include <mutex>

#include "server-lite/state/change.h"

namespace drover::server {

class History {
 public:
    // `bytes_max` limits the memory of the rows that the buffer keeps alive. The newest entry always stays.
    explicit History(size_t bytes_max) : bytes_max_(bytes_max) {}

    using Entry = std::shared_ptr<const Changes>;  // the changes of one log entry; never empty

    void add(const Changes& changes);
    void restart(uint64_t index);  // clears the buffer; changes up to `index` count as lost

    struct Part {
        std::vector<Entry> entries;
        uint64_t lost = 0;  // the highest index whose events may have been dropped
    };
    // Returns up to `max` entries after `index`.
    Part after(uint64_t index, size_t max) const;
    uint64_t before_newest(size_t count) const;  // the index just before the newest `count` entries

 private:
    struct Sized {
        std::shared_ptr<Changes> changes;
        size_t bytes = 0;
        uint64_t index() const { return changes->front().index; }
    };

    const size_t bytes_max_;
    mutable std::mutex mutex_;
    std::deque<Sized> entries_;
    size_t bytes_ = 0;
    uint64_t lost_ = 0;
};

}  // namespace drover::server
