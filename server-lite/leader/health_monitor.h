// SPDX-License-Identifier: Apache-2.0
// Health: how the servers are that keep the log together. Each is asked every second how far it is; what that
// means says autopilot.h.
#pragma once
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "proto/cluster/operator.pb.h"
#include "server-lite/leader/duty.h"

namespace drover::ports {
class CancelToken;
class ServerChannel;
}  // namespace drover::ports

namespace drover::server {

class HealthMonitor final : public Duty {
 public:
    explicit HealthMonitor(Term& term);
    ~HealthMonitor() override;
    void begin(const State& state) override;
    void end() override;

    cluster::OperatorHealth now() const;
    bool may_vote(const std::string& server_id) const;  // as far as its health goes
    // Returns the level in each server's latest response, by server ID.
    std::map<std::string, uint32_t> feature_levels() const;

 private:
    struct Asked;  // outlives this: answers may come late
    void look();
    void ask(const std::string& id, const std::string& address);
    void fill(cluster::OperatorHealth& out) const;

    const std::shared_ptr<Asked> asked_;
    std::map<std::string, std::shared_ptr<ports::ServerChannel>> channels_;  // by address; of look() alone
    int64_t began_ = 0;
    mutable std::mutex mutex_;
    std::map<std::string, std::pair<int64_t, int64_t>> healthy_since_;  // by id: monotonic, and unix time
};

}  // namespace drover::server
