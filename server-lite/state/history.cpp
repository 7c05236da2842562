// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/history.h"

namespace drover::server {
namespace {

bool is_told(const Change& change) {
    bool told = false;
    visit(change, [&]<class T>(T, const auto* before, const auto* after) {
        if constexpr (HasEvents<T>)
            told = !change.cause.empty() && before != after && (after || T::kEmitsRemoval);
    });
    return told;
}

}  // namespace

void History::add(const Changes& changes) {
    std::vector<std::shared_ptr<Changes>> fresh;
    for (const auto& change : changes) {
        if (!is_told(change)) continue;
        if (fresh.empty() || fresh.back()->front().index != change.index)
            fresh.push_back(std::make_shared<Changes>());
        fresh.back()->push_back(change);
        if (change.after) fresh.back()->back().before.reset();  // nobody asks, and it may be large
    }
    std::vector<Entry> old;  // freed outside the lock
    std::lock_guard lock(mutex_);
    for (auto& entry : fresh) {
        changes_ += entry->size();
        entries_.push_back(std::move(entry));
    }
    while (changes_ > kChangesMax && entries_.size() > 1) {
        changes_ -= entries_.front()->size();
        lost_ = entries_.front()->front().index;
        old.push_back(std::move(entries_.front()));
        entries_.pop_front();
    }
}

void History::restart(uint64_t index) {
    std::lock_guard lock(mutex_);
    entries_.clear();
    changes_ = 0;
    lost_ = index;
}

History::Part History::after(uint64_t index, size_t max) const {
    std::lock_guard lock(mutex_);
    auto first = std::partition_point(entries_.begin(), entries_.end(),
                                      [&](const Entry& entry) { return entry->front().index <= index; });
    const auto left = static_cast<size_t>(entries_.end() - first);
    return {{first, first + static_cast<std::ptrdiff_t>(std::min(left, max))}, lost_};
}

uint64_t History::before_newest(size_t count) const {
    std::lock_guard lock(mutex_);
    return entries_.size() <= count ? lost_ : entries_[entries_.size() - count - 1]->front().index;
}

}  // namespace drover::server
