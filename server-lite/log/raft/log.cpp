// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/raft/log.h"

#include <algorithm>

#include "base/result.h"

namespace drover::server::raft {

Log::Log(SnapshotMeta snapshot, std::vector<LogEntry> entries)
    : base_index_(snapshot.index), base_term_(snapshot.term) {
    configurations_.push_back({snapshot.index, std::move(snapshot.members)});
    if (!entries.empty()) {
        const uint64_t first = entries.front().index;
        const bool follows = first == base_index_ + 1;
        const bool holds = first <= base_index_ && entries.back().index >= base_index_ &&
                           entries[base_index_ - first].term == base_term_;
        if (holds && !follows) {
            base_index_ = first - 1;
            base_term_ = 0;
        }
        if (follows || holds)
            for (auto& entry : entries) {
                const bool known = entry.index <= configurations_.front().index;
                if (known) {
                    bytes_ += entry.bytes();
                    entries_.push_back(std::move(entry));
                } else {
                    append(std::move(entry));
                }
            }
    }
    saved_ = writing_ = last_index();
}

std::optional<uint64_t> Log::term_at(uint64_t index) const {
    if (index > last_index() || index < base_index_) return std::nullopt;
    if (index > base_index_) return at(index).term;
    return base_term_ || index == 0 ? std::optional(base_term_) : std::nullopt;
}

std::vector<LogEntry> Log::slice(uint64_t index, uint64_t last, size_t bytes_max) const {
    std::vector<LogEntry> found;
    size_t bytes = 0;
    for (; index <= std::min(last, last_index()); ++index) {
        bytes += at(index).bytes();
        if (bytes > bytes_max && !found.empty()) break;
        found.push_back(at(index));
    }
    return found;
}

void Log::append(LogEntry entry) {
    DROVER_ASSERT(entry.index == last_index() + 1 && entry.term >= last_term());
    if (entry.kind == LogEntry::Kind::Members) configurations_.push_back({entry.index, entry.members});
    bytes_ += entry.bytes();
    entries_.push_back(std::move(entry));
}

void Log::truncate(uint64_t last) {
    DROVER_ASSERT(last >= configurations_.front().index && last >= base_index_);
    for (; last_index() > last; entries_.pop_back()) bytes_ -= entries_.back().bytes();
    while (configurations_.back().index > last) configurations_.pop_back();
    saved_ = std::min(saved_, last);
    writing_ = std::min(writing_, last);
}

void Log::compact(uint64_t up_to) {
    DROVER_ASSERT(up_to <= saved_);
    while (base_index_ < up_to) {
        base_term_ = entries_.front().term;
        bytes_ -= entries_.front().bytes();
        entries_.pop_front();
        ++base_index_;
    }
    while (configurations_.size() > 1 && configurations_[1].index <= up_to)
        configurations_.erase(configurations_.begin());
}

void Log::reset(SnapshotMeta snapshot) {
    entries_.clear();
    bytes_ = 0;
    configurations_.clear();
    base_index_ = saved_ = writing_ = snapshot.index;
    base_term_ = snapshot.term;
    configurations_.push_back({snapshot.index, std::move(snapshot.members)});
}

const Members& Log::members_at(uint64_t index) const {
    auto found = configurations_.end();
    while (--found != configurations_.begin() && found->index > index) {
    }
    return found->members;
}

std::vector<LogEntry> Log::take_unsaved() {
    writing_ = last_index();
    return saved_ == writing_ ? std::vector<LogEntry>() : slice(saved_ + 1, writing_, SIZE_MAX);
}

}  // namespace drover::server::raft
