// SPDX-License-Identifier: Apache-2.0
// Reads what the last restore of a snapshot left in the state. fsm/apply_restore.h writes it.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

inline constexpr std::string_view kTriggerRestore = "snapshot-restore";

// Returns the lowest index for a state that is restored at the Unix time `now`. The clock advances it faster
// than any cluster writes, so it exceeds the indexes that clients have from lost servers. It is exact as a
// JSON number.
constexpr uint64_t restore_min_index(int64_t now) {
    return static_cast<uint64_t>(now) / 10'000 + 1;
}

// For how long after an election, or after a server has noticed it, a rollback of the log starts a restore.
inline constexpr int64_t kRollbackWindowNs = 600'000'000'000;
// Returns true if the state can be reconciled with the nodes after a rollback.
bool can_reconcile(const State& state);
// Returns true if no restore has followed the rollback that a server noticed at `rolled_back_at`. Until one
// does, the server must neither serve this state nor act on it.
bool rollback_pending(const State& state, int64_t rolled_back_at, int64_t now);

// Returns true from a restore until its wait for nodes has ended.
bool waits_for_nodes(const State& state);
std::vector<NodePtr> missing_nodes(const State& state);
size_t count_missing_nodes(const State& state);
// Returns true if the node's agent is new enough to send an inventory, and has not sent one for the last
// restore.
bool owes_inventory(const State& state, const model::Node& node);
// Returns true if the state may be out of date about the node's services, because of the last restore.
bool awaits_services(const State& state, std::string_view node_id);
bool awaits_any_services(const State& state);
// Returns true if the periodic job's due launch is from before the restore, so a missing node may have run
// it.
bool launch_waits_for_nodes(const State& state, const model::Job& job, int64_t now);

struct KeptOnNode {
    NodePtr node;
    const model::KeptAllocation* alloc;  // owned by `node`
};
// Returns the job's kept allocations of this name, newest first.
std::vector<KeptOnNode> kept_allocs(const State& state, const model::Job& job, std::string_view name);
// Returns those whose disks have newer data than `previous`, which is null if nothing is replaced.
std::vector<KeptOnNode> offered_disks(const State& state, const model::Job& job, std::string_view name,
                                      const AllocRecord* previous);

}  // namespace drover::server
