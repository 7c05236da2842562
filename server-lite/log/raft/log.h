// SPDX-License-Identifier: Apache-2.0
// The in-memory Raft log: the entries since the last compaction, the configurations among them, and how much
// is durable. Only RaftCore modifies it.
#pragma once
#include <deque>
#include <optional>

#include "server-lite/log/raft/message.h"

namespace drover::server::raft {

class Log {
 public:
    // Loads the stored log. Drops entries that do not continue the snapshot: a crash during its installation
    // left them behind.
    Log(SnapshotMeta snapshot, std::vector<LogEntry> entries);

    uint64_t first_index() const { return base_index_ + 1; }
    uint64_t last_index() const { return base_index_ + entries_.size(); }
    uint64_t last_term() const { return entries_.empty() ? base_term_ : entries_.back().term; }
    // Returns the term of the entry at `index`, or nullopt if the entry was compacted or does not exist yet.
    std::optional<uint64_t> term_at(uint64_t index) const;
    size_t bytes() const { return bytes_; }  // total size of the entries
    const LogEntry& at(uint64_t index) const { return entries_[index - base_index_ - 1]; }
    // Returns the entries from `index` to `last` that fit `bytes_max`. The first is included even if it is
    // larger.
    std::vector<LogEntry> slice(uint64_t index, uint64_t last, size_t bytes_max) const;

    void append(LogEntry entry);        // its index must be last_index() + 1
    void truncate(uint64_t last);       // removes entries and configurations after `last`
    void compact(uint64_t up_to);       // drops entries that a snapshot covers
    void reset(SnapshotMeta snapshot);  // a snapshot from the leader replaces everything

    // A configuration takes effect when it is appended, not when it commits (dissertation 4.1).
    const Members& members() const { return configurations_.back().members; }
    uint64_t members_index() const { return configurations_.back().index; }
    const Members& members_at(uint64_t index) const;

    // take_unsaved() starts a write, and written() completes it. An entry that is truncated in between does
    // not count as saved, even if it is appended again.
    std::vector<LogEntry> take_unsaved();
    void written() { saved_ = writing_; }
    uint64_t saved() const { return saved_; }

 private:
    struct Configuration {
        uint64_t index = 0;
        Members members;
    };
    uint64_t base_index_ = 0;  // the index just before the first entry
    uint64_t base_term_ = 0;   // 0 when it is not known
    std::deque<LogEntry> entries_;
    size_t bytes_ = 0;
    std::vector<Configuration> configurations_;  // sorted by index; the first is committed
    uint64_t saved_ = 0;
    uint64_t writing_ = 0;
};

}  // namespace drover::server::raft
