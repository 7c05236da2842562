// SPDX-License-Identifier: Apache-2.0
// A follower's connection to the leader's Scheduling service. It renews the leases of this server's workers,
// and cancels their calls when the leader changes. Thread-safe.
#pragma once
#include <set>

#include "ports/cluster_port.h"
#include "proto/cluster/scheduling.pb.h"
#include "server-lite/replica/replica.h"

namespace drover::server {

class LeaderLink {
 public:
    using Cancel = std::shared_ptr<ports::CancelToken>;

    explicit LeaderLink(const Replica& replica) : replica_(replica) {}

    void set_leader(const std::string& address);  // empty: no other server leads
    void stop();                                  // cancels all calls and waits for them

    // These block. An assignment's lease is renewed until its submit() returns.
    Result<cluster::Assignment> dequeue(cluster::DequeueRequest request, const Cancel& cancel);
    Result<cluster::Assignment> submit(const std::string& lease_id, cluster::PlanOutcome outcome);

 private:
    using Request = std::shared_ptr<const google::protobuf::Message>;
    void send(std::string_view method, Request request, const Cancel& cancel, ports::ClusterPort::Done done);
    Result<cluster::Assignment> call(std::string_view method, Request request, const Cancel& cancel);
    void renew_later();
    void renew();

    const Replica& replica_;
    std::mutex mutex_;  // guards the members below
    std::string address_;
    std::shared_ptr<ports::ClusterPort> leader_;
    std::vector<Cancel> calls_;
    std::condition_variable no_calls_;
    std::set<std::string> leases_;
    bool renewing_ = false, stopped_ = false;
};

}  // namespace drover::server
