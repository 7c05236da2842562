// SPDX-License-Identifier: Apache-2.0
// The log as the core sees it: the entries since the last compaction in memory, the configurations among
// them, and how much of it the disk has. Only Core changes it.
#pragma once
#include <deque>
#include <optional>

#include "server-lite/log/raft/message.h"

namespace drover::server::raft {

class Log {
 public:
    // What the disk had. Entries that do not go on from the snapshot are what a crash left of the log that
    // the snapshot replaced: they are dropped.
    Log(SnapshotMeta snapshot, std::vector<LogEntry> entries);

    uint64_t first_index() const { return base_index_ + 1; }
    uint64_t last_index() const { return base_index_ + entries_.size(); }
    uint64_t last_term() const { return entries_.empty() ? base_term_ : entries_.back().term; }
    // Empty for what is not held (any more or yet).
    std::optional<uint64_t> term_at(uint64_t index) const;
    size_t bytes() const { return bytes_; }  // of all entries
    const LogEntry& at(uint64_t index) const { return entries_[index - base_index_ - 1]; }
    // From `index` to at most `last`, and one entry more than fits into `bytes_max` if it is the first.
    std::vector<LogEntry> slice(uint64_t index, uint64_t last, size_t bytes_max) const;

    void append(LogEntry entry);        // index is last_index() + 1
    void truncate(uint64_t last);       // with it go the configurations after `last`
    void compact(uint64_t up_to);       // forgets entries that a snapshot holds
    void reset(SnapshotMeta snapshot);  // a snapshot from the leader replaces everything

    // A configuration counts from the moment it is in the log, not only when it is committed (4.1).
    const Members& members() const { return configurations_.back().members; }
    uint64_t members_index() const { return configurations_.back().index; }
    const Members& members_at(uint64_t index) const;

    // The disk: what is handed to it, and what it has. Replacing an entry that is being written takes it out
    // of what the end of that write proves, even if the same entry comes back later.
    std::vector<LogEntry> take_unsaved();
    void written() { saved_ = writing_; }
    uint64_t saved() const { return saved_; }

 private:
    struct Configuration {
        uint64_t index = 0;
        Members members;
    };
    uint64_t base_index_ = 0;  // of the entry before the first
    uint64_t base_term_ = 0;   // 0 when it is not known
    std::deque<LogEntry> entries_;
    size_t bytes_ = 0;
    std::vector<Configuration> configurations_;  // by index; the first is committed
    uint64_t saved_ = 0;
    uint64_t writing_ = 0;
};

}  // namespace drover::server::raft
