// SPDX-License-Identifier: Apache-2.0
// DiskTransfer: gives an allocation the ephemeral disk of a predecessor (an allocation that it replaces), by
// a local move or a download. A predecessor that never received the disk is empty, so the newest one with
// data is used. All state is in the directories: if the agent is killed, another run() completes the
// transfer.
#pragma once
#include <future>
#include <memory>
#include <string>

#include "agent/storage/volumes/disk.h"
#include "base/clock.h"
#include "http/client.h"
#include "proto/model/allocation.pb.h"

namespace drover::agent {

class DiskTransfer {
 public:
    // `idle_timeout_ns` is how long the other node may stay silent or unreachable.
    DiskTransfer(const http::Client& peers, const std::string& alloc_root, const std::string& alloc_id,
                 DiskParts parts, int64_t idle_timeout_ns = 30 * kSecond);

    // Returns the outcome as the text of a task event. May block for many minutes. There must be at least one
    // predecessor, and those on this node must have ended.
    std::string run(const model::Handover& handover);
    bool ran_out_of_space() const { return ran_out_of_space_; }  // after run()
    void cancel();  // may be called while another thread is in run()

 private:
    using Predecessor = model::Handover::Predecessor;

    Result<bool> take(const Predecessor& from);
    Status fetch(const Predecessor& from, const Directory& dir);
    Status receive(const DiskChunks& chunks, const Directory& dir);
    Status install_received(const Directory& dir);
    Result<std::unique_ptr<http::Exchange>> request_archive(const Predecessor& from);

    const http::Client& peers_;
    const std::string alloc_root_, dir_;
    const DiskParts parts_;
    const int64_t idle_timeout_ns_;
    http::Canceller canceller_;
    bool cancelled_ = false;
    bool ran_out_of_space_ = false;
    std::promise<void> stop_;
    std::future<void> stopped_ = stop_.get_future();
};

}  // namespace drover::agent
