// SPDX-License-Identifier: Apache-2.0
// Makes users' large requests take turns. A server copies each several times, and a burst of them would also
// delay Raft's heartbeats. Nodes and servers never wait. Thread-safe.
#pragma once
#include <google/protobuf/message.h>

#include "base/byte_semaphore.h"
#include "base/result.h"
#include "proto/cluster/policy.pb.h"
#include "server-lite/runtime/memory_budget.h"

namespace drover::server {

class WriteGate {
 public:
    explicit WriteGate(const MemoryBudget& budget)
        : budget_(budget), running_(budget.running_writes(), budget.waiting_writes()) {}

    // Returns the request's size if it needs a turn, and otherwise 0.
    static uint64_t gated_bytes(const cluster::Policy& policy, const google::protobuf::Message& request);
    // Returns true if the request has its turn. Otherwise `resume` is called when it has; see ByteSemaphore.
    Result<bool> enter(ByteSemaphore::Permit& permit, uint64_t bytes, std::function<void()> resume);
    void stop() { running_.open(); }  // resumes all requests

 private:
    const MemoryBudget& budget_;
    ByteSemaphore running_;
};

}  // namespace drover::server
