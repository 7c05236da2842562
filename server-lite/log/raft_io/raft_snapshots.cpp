// SPDX-License-Identifier: Apache-2.0
// RaftLog: writes snapshots, and replaces one that turns out to be damaged.
#include <algorithm>

#include "base/log.h"
#include "server-lite/log/raft_io/raft_log.h"

namespace drover::server::raft {
namespace {

// A snapshot is forced once the in-memory log exceeds both this size and half the last snapshot's size, or
// exceeds its share of the memory.
constexpr size_t kLogBytesMax = 128u << 20;
// If the last snapshot is larger than this, the log must grow by half that snapshot's size before the next.
constexpr uint64_t kSmallStateBytes = 8u << 20;
constexpr int64_t kSnapshotRetryNs = 2'000'000'000;  // delay after a damaged or failed snapshot

}  // namespace

size_t RaftLog::log_bytes_max() const {
    return std::min<size_t>(std::max<size_t>(kLogBytesMax, snapshot_bytes_ / 2), options_.memory_bytes);
}

// Whether to take a snapshot now. The larger the state, the rarer the snapshots; otherwise a busy server
// would spend most of its time writing them.
bool RaftLog::snapshot_due() const {
    if (snapshot_damaged_) return runtime_.mono_now() >= snapshot_retry_at_;
    if (core_->log().bytes() > log_bytes_max()) return applied_ > snapshot_tried_;
    return applied_ - snapshot_tried_ >= options_.snapshot_threshold &&
           (snapshot_bytes_ <= kSmallStateBytes || applied_bytes_ >= snapshot_bytes_ / 2);
}

void RaftLog::maybe_snapshot() {
    if (!snapshot_due() || snapshot_running_) return;
    if (!store_->stores()) return compact_in_memory();
    if (!snapshot_damaged_ && core_->sends_snapshot() && core_->log().bytes() < 4 * log_bytes_max()) return;
    auto snapshot = core_->snapshot_at(applied_);
    if (snapshot_damaged_) {
        if (applied_ == core_->snapshot_index()) snapshot = core_->snapshot();
        snapshot_retry_at_ = runtime_.mono_now() + kSnapshotRetryNs;
    }
    if (!snapshot) return;
    snapshot_running_ = true;
    snapshot_tried_ = applied_;  // so that a failed snapshot is not retried immediately
    applied_bytes_ = 0;
    snapshotter_->post([this, snapshot = *snapshot, writer = machine_.capture()] {
        auto written = std::make_shared<Status>(store_->write_snapshot(snapshot, writer));
        thread_.post([this, snapshot, written] {
            snapshot_running_ = false;
            if (thread_.failure()) return;
            // Discard this snapshot if a newer one has arrived from the leader in the meantime.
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

// Compacts a log that has no disk storage. No snapshot is written that could be sent to a lagging follower,
// so this is done only in a single-server cluster.
void RaftLog::compact_in_memory() {
    const auto snapshot = core_->snapshot_at(applied_);
    if (!snapshot || !leads_alone()) return;
    core_->compact(*snapshot);
    snapshot_tried_ = applied_;
}

// Reads a chunk of the snapshot file for sending to a follower. Returns false if the file is damaged or
// unreadable; the chunk must not be sent in that case.
bool RaftLog::fill_chunk(InstallSnapshot& chunk) {
    if (snapshot_damaged_) return false;
    const auto filled = store_->fill(chunk);
    if (!filled)
        log::warn(kRaftComponent, "a snapshot cannot be sent", {{"error", filled.error().message()}});
    if (!filled || chunk.last) verify_snapshot();
    return static_cast<bool>(filled);
}

// Checks the stored snapshot for damage after each transfer to a follower. A follower does not report a
// damaged snapshot; it only requests the same file again.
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
