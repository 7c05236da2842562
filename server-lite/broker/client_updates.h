// SPDX-License-Identifier: Apache-2.0
// ClientUpdates: what clients report goes into the log in batches: while one entry is being written the next
// one gathers. No delay is added, and a thousand reports cost a few entries. Failed allocations that may be
// replaced bring their evaluations in the same entry.
#pragma once
#include <deque>
#include <functional>
#include <mutex>

#include "base/result.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::server {

class Replica;

class ClientUpdates {
 public:
    using Done = std::function<void(Result<uint64_t>)>;  // the log index
    using Request = std::shared_ptr<const cluster::NodeUpdateAllocsRequest>;
    explicit ClientUpdates(Replica& replica) : replica_(replica) {}
    // Of a node that has proved itself. What it says of allocations that are not its own is left out.
    void add(Request request, Done done);

 private:
    struct Report {
        Request request;
        Done done;
    };
    void write();
    using Reports = std::shared_ptr<std::vector<Report>>;
    void answer(const Reports& reports, const Result<uint64_t>& index);

    Replica& replica_;
    std::mutex mutex_;
    std::deque<Report> waiting_;
    bool in_flight_ = false;
};

}  // namespace drover::server
