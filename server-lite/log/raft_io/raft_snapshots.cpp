// SPDX-License-Identifier: Apache-2.0
// RaftLog: writes snapshots, and replaces one that turns out to be damaged.
#include <algorithm>

#include "base/log.h"
#include "server-lite/log/raft_io/raft_log.h"

namespace drover::server::raft {
namespace {

constexpr size_t kLogBytesMax = 128u << 20;      // in memory; more makes a snapshot due, however few they are
constexpr uint64_t kSmallStateBytes = 8u << 20;  // written in no time
constexpr int64_t kSnapshotRetryNs = 2'000'000'000;  // after a damaged or failed one

}  // namespace

size_t RaftLog::log_bytes_max() const {
    return std::max<size_t>(kLogBytesMax, snapshot_bytes_ / 2);
}

// The larger a state, the more entries come between two writings of it: else a busy server would do little
// else.
bool RaftLog::snapshot_due() const {
    if (snapshot_damaged_) return runtime_.mono_now() >= snapshot_retry_at_;
    if (core_->log().bytes() > log_bytes_max()) return applied_ > snapshot_tried_;
    return applied_ - snapshot_tried_ >= options_.snapshot_threshold &&
           (snapshot_bytes_ <= kSmallStateBytes || applied_bytes_ >= snapshot_bytes_ / 2);
}

void RaftLog::maybe_snapshot() {
    if (!snapshot_due() || snapshot_running_) return;
    if (!store_->stores()) return forget();
    if (!snapshot_damaged_ && core_->sends_snapshot() && core_->log().bytes() < 4 * log_bytes_max()) return;
    auto snapshot = core_->snapshot_at(applied_);
    if (snapshot_damaged_) {
        if (applied_ == core_->snapshot_index()) snapshot = core_->snapshot();
        snapshot_retry_at_ = runtime_.mono_now() + kSnapshotRetryNs;
    }
    if (!snapshot) return;
    snapshot_running_ = true;
    snapshot_tried_ = applied_;  // one that failed is not tried again at once
    applied_bytes_ = 0;
    snapshotter_->post([this, snapshot = *snapshot, writer = machine_.capture()] {
        auto written = std::make_shared<Status>(store_->write_snapshot(snapshot, writer));
        thread_.post([this, snapshot, written] {
            snapshot_running_ = false;
            if (thread_.gave_up()) return;
            // One from the leader may have been faster.
            if (*written && snapshot.index < core_->snapshot_index()) return;
            if (*written) {
                core_->compact(snapshot);
                *written = store_->adopt_snapshot(snapshot, core_->log().first_index());
                snapshot_bytes_ = store_->snapshot_bytes();
                if (*written) snapshot_damaged_ = false;
            }
            if (!*written)
                log::error(kRaftComponent, "failed to write a snapshot",
                           {{"error", written->error().message()}});
        });
    });
}

// Without a disk there is nothing that could be sent instead of old entries: only who is alone needs none.
void RaftLog::forget() {
    const auto snapshot = core_->snapshot_at(applied_);
    if (!snapshot || !leads_alone()) return;
    core_->compact(*snapshot);
    snapshot_tried_ = applied_;
}

// False: the piece is not to be sent.
bool RaftLog::fill_piece(InstallSnapshot& piece) {
    if (snapshot_damaged_) return false;
    const auto filled = store_->fill(piece);
    if (!filled)
        log::warn(kRaftComponent, "a snapshot cannot be sent", {{"error", filled.error().message()}});
    if (!filled || piece.last) verify_snapshot();
    return static_cast<bool>(filled);
}

// After each transfer, since a follower that rejects the file just asks for it again.
void RaftLog::verify_snapshot() {
    if (!store_->stores() || std::exchange(snapshot_running_, true)) return;
    snapshotter_->post([this] {
        thread_.post([this, checked = std::make_shared<Status>(store_->check_snapshot())] {
            snapshot_running_ = false;
            if (*checked) return;
            snapshot_damaged_ = true;
            log::error(kRaftComponent, "the stored snapshot is unusable; writing a new one from memory",
                       {{"error", checked->error().message()}});
        });
    });
}

bool RaftLog::accept_incoming_snapshot() {
    const auto checked = store_->check_incoming();
    if (checked) return true;
    log::warn(kRaftComponent, "rejected the leader's snapshot; requesting it again",
              {{"leader", peer(core_->leader()).address}, {"error", checked.error().message()}});
    snapshot_retry_at_ = runtime_.mono_now() + kSnapshotRetryNs;
    return false;
}

}  // namespace drover::server::raft
