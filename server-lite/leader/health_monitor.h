// SPDX-License-Identifier: Apache-2.0
// Tracks the health of the Raft peers by probing each one's log position every second. membership/autopilot.h
// defines the health criteria. Transfers leadership if the probes show that this server is the faulty one.
#pragma once
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "proto/cluster/operator.pb.h"
#include "server-lite/leader/duty.h"
#include "server-lite/membership/leader_fault.h"
#include "server-lite/membership/members.h"

namespace drover::server {

class HealthMonitor final : public Duty {
 public:
    HealthMonitor(Term& term, const Membership& membership);
    void begin(const State& state) override;
    void end() override;

    cluster::OperatorHealth report() const;
    // Returns true once the server has been healthy for autopilot's stabilization time.
    bool is_stable(const std::string& server_id) const;
    // Returns the feature level from each server's latest response, by server ID.
    std::map<std::string, uint32_t> feature_levels() const;
    // Returns the report of each follower that responded to its latest probe, by server ID. Its time is
    // advanced to the present.
    std::map<std::string, model::ServerReport> server_reports() const;
    // Returns the server that uses the largest part of its memory, among those that have reported recently.
    ServerMemoryUse fullest_server() const;
    // The use includes the Raft log until its next compaction, so it can fall right after a refusal. These
    // keep the use at the latest refusal for a minute, so that the user can still find the reason.
    void note_memory_refusal(const ServerMemoryUse& use);
    std::optional<ServerMemoryUse> recent_memory_refusal() const;
    bool clock_in_doubt() const;  // see Term
    // Returns when this server last had a fault that can keep nodes from reaching it, in monotonic time.
    std::optional<int64_t> last_faulty() const;

 private:
    struct Probes;  // shared with RPC callbacks, which may outlive this object
    void probe_all();
    void probe(const cluster::ServerHealth& server);
    void fill(cluster::OperatorHealth& out) const;
    std::vector<FollowerView> followers() const;
    void check_certificate();
    void step_down_if_faulty();

    const Membership& membership_;
    const std::shared_ptr<Probes> probes_;
    // RPC channels by server address. Only probe() uses them.
    std::map<std::string, std::shared_ptr<ports::ClusterPort>> channels_;
    const int64_t began_ = replica_.runtime.mono_now();
    std::atomic<bool> certificate_valid_ = true;
    int faulty_rounds_ = 0;  // consecutive rounds of probes that found this server faulty
    mutable std::mutex mutex_;
    // When each server became healthy: server ID -> (monotonic time, Unix time).
    std::map<std::string, std::pair<int64_t, int64_t>> healthy_since_;
    std::optional<int64_t> last_faulty_;
    std::optional<ServerMemoryUse> memory_refusal_;
    int64_t memory_refused_at_ = 0;  // in monotonic time
};

}  // namespace drover::server
