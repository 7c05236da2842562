// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "server-lite/log/raft_io/raft_store.h"

namespace drover::server::raft {

// Index and term of each entry stay: by these the logs of the servers that are left find out which of them
// has most. Killed after any line, it can be done again.
Status RaftStore::replace_members(const Members& members, Stored stored) {
    Ready same;
    same.state = stored.state;
    same.state->recovering = false;  // the operator accepts this log as it is
    DROVER_CHECK(write(same));       // the first release's log has no place for members before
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
