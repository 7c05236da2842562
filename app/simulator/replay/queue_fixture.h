// SPDX-License-Identifier: Apache-2.0
// Drives the batch queue and the real scheduler on simulated time, for tests.
#pragma once
#include <gtest/gtest.h>

#include "simulator/replay/cluster.h"

namespace drover::server::replay {

// 0 omits the amount.
inline model::QuotaSpec team_gpu_quota(const std::string& team, uint64_t guaranteed, uint64_t limit = 0) {
    model::QuotaSpec quota;
    quota.set_name(team);
    auto& region = *quota.add_limits();
    region.set_region("global");
    const auto add = [](model::QuotaResources& to, uint64_t count) {
        auto& device = *to.add_devices();
        device.set_name("nvidia/gpu");
        device.set_count(count);
    };
    if (guaranteed > 0) add(*region.mutable_guaranteed(), guaranteed);
    if (limit > 0) add(*region.mutable_region_limit(), limit);
    return quota;
}

// Nodes of four GPUs. Job IDs are unique across teams.
class QueueScenario {
 public:
    explicit QueueScenario(size_t nodes, const std::string& order = "",
                           std::map<std::string, double> weights = {},
                           std::vector<model::QuotaSpec> quotas = {}) {
        setup_.nodes.assign(nodes, NodeSpec{16'000, 65'536, 4});
        setup_.config.set_batch_queue_order(order);
        setup_.weights = std::move(weights);
        setup_.quotas = std::move(quotas);
        EXPECT_TRUE(cluster_.start());
    }

    // More than four GPUs make a gang of whole nodes.
    static model::Job job(const std::string& id, int64_t gpus, int64_t limit_hours,
                          const std::string& team = "a") {
        return make_job({team, id}, {100, 100, std::min<int64_t>(gpus, 4)}, std::max<int64_t>(1, gpus / 4),
                        limit_hours * kHour);
    }
    // These return the IDs of the jobs that start.
    std::string submit(const model::Job& job) {
        teams_[job.id()] = job.namespace_();
        EXPECT_TRUE(cluster_.submit(job));
        return started();
    }
    std::string submit(const std::string& id, int64_t gpus, int64_t limit_hours,
                       const std::string& team = "a") {
        return submit(job(id, gpus, limit_hours, team));
    }
    std::string finish(const std::string& id) {
        EXPECT_TRUE(cluster_.finish({JobId(teams_.at(id), id)}));
        return started();
    }
    std::string at_hour(int64_t hour) {
        cluster_.set_elapsed(hour * kHour);
        return settle();
    }
    std::string settle() {
        EXPECT_TRUE(cluster_.finish({}));
        return started();
    }

    Cluster& cluster() { return cluster_; }
    model::QueuedJob entry(const std::string& id) const {
        const auto status = cluster_.queue_status();
        for (const auto& job : status.jobs())
            if (job.job_id() == id) return job;
        ADD_FAILURE() << id << " is not queued";
        return {};
    }
    int64_t expected_wait(const std::string& id) const {
        return entry(id).expected_start() - entry(id).waiting_since();
    }

 private:
    std::string started() {
        std::string ids;
        for (const auto& [team, id] : cluster_.take_started()) ids += (ids.empty() ? "" : " ") + id;
        return ids;
    }

    Setup setup_;
    Cluster cluster_{setup_};
    std::map<std::string, std::string> teams_;
};

}  // namespace drover::server::replay
