// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/restore_watcher.h"

#include "base/clock.h"
#include "base/log.h"
#include "model/status.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

constexpr int64_t kRestoreCheckIntervalNs = kSecond;
constexpr int64_t kRestoreIdleNsMax = kHour;

// Returns true if any node of the snapshot is back. Until then, the fault is probably not the nodes'.
bool any_node_returned(const State& state) {
    bool found = false;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        found = node->create_index() <= state.restored && node->status() == model::kNodeStatusReady;
        return !found;
    });
    return found;
}

}  // namespace

void RestoreWatcher::begin(const State& state) {
    if (waits_for_nodes(state)) term_.post([this] { check(0, 0); });
}

void RestoreWatcher::reconcile() {
    if (reconciling_.exchange(true)) return;
    log::warn("server.backup", "the servers' state was rolled back; reconciling it with the nodes");
    term_.post([this] { propose_restore(); });
}

void RestoreWatcher::propose_restore() {
    cmd::Command command;
    auto& restore = *command.mutable_restore();
    restore.set_step(cmd::Restore::END);
    restore.set_rolled_back(true);
    restore.set_min_index(restore_min_index(replica_.runtime.unix_now()));
    term_.propose_with_retry(std::move(command), "reconcile the state", [this] { propose_restore(); });
}

// A restore makes the servers believe what nodes report. So a node's claim counts only soon after an
// election, which every rollback causes, and only until the next restore.
bool RestoreWatcher::detect_rollback(const State& state, const std::string& node_id, uint64_t highest_index) {
    const int64_t now = replica_.runtime.unix_now();
    if (highest_index <= state.index || highest_index >= restore_min_index(now) || !can_reconcile(state) ||
        !elected_ || replica_.runtime.mono_now() - began_ > kRollbackWindowNs)
        return false;
    log::warn("server.backup", "a node has newer allocations than the servers",
              {{"node_id", node_id}, {"node_index", highest_index}, {"index", state.index}});
    reconcile();
    return true;
}

void RestoreWatcher::check(size_t missing, int64_t idle_ns) {
    const auto state = replica_.store.snapshot();
    if (!waits_for_nodes(*state)) return;
    if (const size_t now = count_missing_nodes(*state); std::exchange(missing, now) != now) idle_ns = 0;
    const auto again = [this, missing, idle_ns] { check(missing, idle_ns + kRestoreCheckIntervalNs); };
    if (missing > 0 && (idle_ns < kRestoreIdleNsMax || !any_node_returned(*state))) {
        term_.after(kRestoreCheckIntervalNs, again);
        return;
    }
    log::info("server.backup", "ending the wait for nodes after a restore", {{"missing", missing}});
    cmd::Command command;
    command.set_restore_finish(state->restored);
    term_.propose_with_retry(std::move(command), "end the wait for nodes", again);
}

}  // namespace drover::server
