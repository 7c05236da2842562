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
