// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/history.h"

namespace drover::server {
namespace {

// Estimates a row's memory. Measuring it needs reflection, which is worth its time only for a large row.
size_t row_bytes(const google::protobuf::Message& row) {
    constexpr size_t kSmallBytes = 4096, kParsedFactor = 8;
    const size_t serialized = row.ByteSizeLong();
    return serialized < kSmallBytes ? kParsedFactor * serialized : row.SpaceUsedLong();
}

// Copies what the change's event needs to `event`. Returns its memory, or 0 if the change emits no event.
size_t reduce_to_event(const Change& change, Change& event) {
    size_t bytes = 0;
    visit(change, [&]<class T>(T, const auto* before, const auto* after) {
        if constexpr (HasEvents<T>) {
            if (change.cause.empty() || before == after || !(after || T::kEmitsRemoval)) return;
            event = change;
            if (after) event.before.reset();
            const auto& row = after ? *after : *before;
            bytes = sizeof event + sizeof row;
            if constexpr (std::is_same_v<T, Allocs>) {
                // The stored record would keep its job version and its parsed form alive too.
                (after ? event.after : event.before) =
                    std::make_shared<const AllocRecord>(row.alloc.bytes(), nullptr, row.handed_over);
                bytes += row.alloc.bytes().size();
            } else {
                bytes += row_bytes(row);
            }
        }
    });
    return bytes;
}

}  // namespace

void History::add(const Changes& changes) {
    std::vector<Sized> fresh;
    for (const auto& change : changes) {
        Change event;
        const size_t bytes = reduce_to_event(change, event);
        if (bytes == 0) continue;
        if (fresh.empty() || fresh.back().index() != change.index)
            fresh.push_back({std::make_shared<Changes>()});
        fresh.back().changes->push_back(std::move(event));
        fresh.back().bytes += bytes;
    }
    std::vector<Sized> old;  // freed outside the lock
    std::lock_guard lock(mutex_);
    for (auto& entry : fresh) {
        bytes_ += entry.bytes;
        entries_.push_back(std::move(entry));
    }
    while (bytes_ > bytes_max_ && entries_.size() > 1) {
        bytes_ -= entries_.front().bytes;
        lost_ = entries_.front().index();
        old.push_back(std::move(entries_.front()));
        entries_.pop_front();
    }
}

void History::restart(uint64_t index) {
    std::lock_guard lock(mutex_);
    entries_.clear();
    bytes_ = 0;
    lost_ = index;
}

History::Part History::after(uint64_t index, size_t max) const {
    std::lock_guard lock(mutex_);
    auto first = std::partition_point(entries_.begin(), entries_.end(),
                                      [&](const Sized& entry) { return entry.index() <= index; });
    Part part{{}, lost_};
    for (; first != entries_.end() && part.entries.size() < max; ++first)
        part.entries.emplace_back(first->changes);
    return part;
}

uint64_t History::before_newest(size_t count) const {
    std::lock_guard lock(mutex_);
    return entries_.size() <= count ? lost_ : entries_[entries_.size() - count - 1].index();
}

}  // namespace drover::server
