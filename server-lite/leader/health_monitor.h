// SPDX-License-Identifier: Apache-2.0
// Tracks the health of the Raft peers by probing each one's log position every second. membership/autopilot.h
// defines the health criteria.
#pragma once
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "proto/cluster/operator.pb.h"
#include "server-lite/leader/duty.h"
#include "server-lite/membership/members.h"

namespace drover::ports {
class ServerChannel;
}  // namespace drover::ports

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
    // Returns the report of each follower that responded to its latest probe, by server ID.
    std::map<std::string, model::ServerReport> server_reports() const;

 private:
    struct Probes;  // shared with RPC callbacks, which may outlive this object
    void probe_all();
    void probe(const std::string& id, const std::string& address);
    void fill(cluster::OperatorHealth& out) const;

    const Membership& membership_;
    const std::shared_ptr<Probes> probes_;
    // RPC channels by server address. Only probe() uses them.
    std::map<std::string, std::shared_ptr<ports::ServerChannel>> channels_;
    int64_t began_ = 0;
    mutable std::mutex mutex_;
    // When each server became healthy: server ID -> (monotonic time, Unix time).
    std::map<std::string, std::pair<int64_t, int64_t>> healthy_since_;
};

}  // namespace drover::server
