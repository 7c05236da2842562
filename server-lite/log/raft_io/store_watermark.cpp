// SPDX-License-Identifier: Apache-2.0
// RaftStore: maintains the watermark file (watermark.h), and uses it to detect a log that is missing or has
// lost writes.
#include <sys/stat.h>

#include <algorithm>

#include "base/files.h"
#include "server-lite/log/raft_io/raft_store.h"

namespace drover::server::raft {

uint64_t RaftStore::file_bytes(std::string_view name) const {
    struct stat info {};
    return ::stat(path(name).c_str(), &info) == 0 ? static_cast<uint64_t>(info.st_size) : 0;
}

Status RaftStore::check_unused(std::initializer_list<std::string_view> evidence) const {
    for (const auto name : evidence)
        if (file_bytes(name) > 0)
            return make_error(Code::DataLoss, "log {} is missing or empty, but {} shows that it was in use",
                              path("raft.db"), path(name));
    return {};
}

Status RaftStore::load_watermark() {
    DROVER_TRY(const auto found, watermark_.read());
    auto& state = stored_.state;
    const auto& entries = stored_.entries;
    mark_ = {.term = state.term,
             .voted = !state.vote.empty(),
             .last_index = entries.empty() ? stored_.snapshot.index : entries.back().index,
             .last_term = entries.empty() ? stored_.snapshot.term : entries.back().term};
    if (!found) return {};
    // Check that the log reaches the position recorded in the watermark file. Skip this if the log has a
    // later term, because a newer leader may have legitimately truncated it.
    if (state.term <= found->term) {
        const uint64_t expected = std::max(found->last_index, found->applied);
        const bool differs = std::any_of(entries.begin(), entries.end(), [&](const LogEntry& entry) {
            return entry.index == found->last_index && found->last_term != 0 &&
                   entry.term != found->last_term;
        });
        if (mark_.last_index < expected || differs ||
            std::pair(mark_.term, mark_.voted) < std::pair(found->term, found->voted))
            return make_error(
                Code::DataLoss,
                "log {0} has lost acknowledged writes: it is at entry {1} in term {2}, but {3} records entry "
                "{4} in term {5}; it or {0}-wal is damaged or was replaced (the files are kept)",
                path("raft.db"), mark_.last_index, mark_.term, watermark_.path(), expected, found->term);
        stored_.commit_exact = found->exact;
    }
    mark_.applied = found->applied;
    mark_.recovering = state.recovering = found->recovering;
    state.commit = std::max(state.commit, found->applied);
    return {};
}

// Lowers the watermark's last index before log entries are removed, so that a crash right after the removal
// does not look like data loss.
Status RaftStore::lower_watermark(const Ready& todo) {
    if (!todo.install && todo.entries.empty()) return {};
    const uint64_t kept = todo.install ? mark_.applied : todo.entries.front().index - 1;
    if (kept < mark_.last_index) {
        mark_.last_index = kept;
        mark_.last_term = 0;
    }
    return mark_.last_term == 0 ? watermark_.write(mark_) : Status();
}

Status RaftStore::raise_watermark(const Ready& todo, bool outdated) {
    if (todo.install) {
        mark_.last_index = mark_.applied = todo.install->index;
        mark_.last_term = todo.install->term;
    }
    if (todo.state) {
        mark_.term = todo.state->term;
        mark_.voted = !todo.state->vote.empty();
        mark_.recovering = todo.state->recovering;
    }
    if (!todo.entries.empty()) {
        mark_.last_index = todo.entries.back().index;
        mark_.last_term = todo.entries.back().term;
    }
    if (!todo.committed.empty()) mark_.applied = std::max(mark_.applied, todo.committed.back().index);
    mark_.exact = !outdated;
    return watermark_.write(mark_);
}

}  // namespace drover::server::raft
