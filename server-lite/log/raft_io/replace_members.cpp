// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "server-lite/log/raft_io/raft_store.h"

namespace drover::server::raft {

// Overwrites the member list in the snapshot and in all configuration entries. Every entry keeps its index
// and term, so that the remaining servers still elect the one with the most complete log. The call is safe to
// repeat after a crash at any point.
Status RaftStore::replace_members(const Members& members, Stored stored) {
    Ready same;
    same.state = stored.state;
    same.state->recovering = false;  // by supplying peers.json, the operator accepts this log as it is
    DROVER_CHECK(write(same));       // also upgrades format 1, which has no members table
    stored.snapshot.members = members;
    DROVER_CHECK(put_members(stored.snapshot));
    const auto first = std::find_if(stored.entries.begin(), stored.entries.end(),
                                    [](const auto& entry) { return entry.kind == LogEntry::Kind::Members; });
    Ready changed;
    for (auto entry = first; entry != stored.entries.end(); ++entry) {
        if (entry->kind == LogEntry::Kind::Members) entry->members = members;
        changed.entries.push_back(std::move(*entry));
    }
    return changed.entries.empty() ? Status() : write(changed);
}

}  // namespace drover::server::raft
