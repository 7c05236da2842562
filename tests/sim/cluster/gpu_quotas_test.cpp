// SPDX-License-Identifier: Apache-2.0
// How shares and partitions of GPUs count towards a quota, on a real server with simulated nodes.
#include <gtest/gtest.h>

#include <deque>

#include "base/log.h"
#include "model/isolation.h"
#include "model/node_faults.h"
#include "proto/cluster/namespaces.pb.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::server::sim {
namespace {

class GpuTeams {
 public:
    static constexpr size_t kGuaranteed = 2;
    using NodeEdit = std::function<void(model::Node&, model::NodeDeviceResource&)>;

    GpuTeams() : world_(1) {
        log::set_level(log::Level::Off);
        servers_ = Servers::start(world_, testing::options("", [](auto&) {}), 1).value();
        site_.emplace(Environment{
            .runtime = world_, .timers = *timers_, .cluster = *servers_, .batch_time = 24 * kHour});
    }

    void add_node(int gpus, const NodeEdit& edit) {
        auto node = simulated_node(world_, fmt::format("n{}", machines_.size()), 64, 1000, 65536);
        add_simulated_driver(node, "mock");
        add_simulated_gpus(node, gpus);
        node.mutable_attributes()->insert(
            {{model::kNodeIsolation, "restricted"}, {model::isolation_attribute("mock"), "restricted"}});
        auto& group = *node.mutable_node_resources()->mutable_devices(0);
        group.mutable_sharing()->set_memory_mb(80 << 10);
        edit(node, group);
        machines_.emplace_back(*site_, std::move(node)).power_on();
        world_.run_for(5 * kSecond);
    }

    void add_team(const std::string& team, bool isolated, size_t limit) {
        cluster::PutQuotaRequest quota;
        quota.mutable_quota()->set_name(team);
        auto& amounts = *quota.mutable_quota()->add_limits();
        amounts.set_region("global");
        auto& guaranteed = *amounts.mutable_guaranteed()->add_devices();
        guaranteed.set_name("gpu");
        guaranteed.set_count(kGuaranteed);
        (*amounts.mutable_region_limit()->add_devices() = guaranteed).set_count(limit);
        call<cluster::WriteMeta>("Quotas.Put", quota);
        cluster::PutNamespaceRequest ns;
        ns.mutable_namespace_()->set_name(team);
        ns.mutable_namespace_()->set_quota(team);
        ns.mutable_namespace_()->set_isolation(isolated ? "baseline" : "privileged");
        call<cluster::WriteMeta>("Namespaces.Put", ns);
    }

    // Returns the number of the job's allocations that run afterwards. 0 GiB means whole GPUs.
    int64_t submit(const std::string& team, const std::string& id, const char* type, int count, int gpus,
                   int gib) {
        cluster::JobRegisterRequest request;
        auto& job = *request.mutable_job() = testing::job(id, type, count);
        request.mutable_write()->set_namespace_(team);
        job.set_namespace_(team);
        auto& device = *job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->add_devices();
        device.set_name("gpu");
        device.set_count(static_cast<uint64_t>(gpus));
        if (gib > 0) device.set_memory(fmt::format("{} GiB", gib));
        call<cluster::JobRegisterResponse>("Job.Register", request);
        return running(team, id);
    }

    int64_t running(const std::string& team, const std::string& id) const {
        return std::ranges::count_if(servers_->state()->job_allocs(team, id),
                                     [](const AllocPtr& one) { return !one->brief.terminal(); });
    }

 private:
    template <class Response, class Request>
    void call(std::string_view method, const Request& request) {
        const auto response = servers_->call_sync<Response>(method, request);
        EXPECT_TRUE(response) << method << ": " << response.error().message();
        world_.run_for(20 * kSecond);
    }

    SimulatedRuntime world_;
    const std::unique_ptr<TimerQueue> timers_ = world_.timers();
    std::unique_ptr<Servers> servers_;
    std::optional<Environment> site_;
    std::deque<Machine> machines_;
};

TEST(GpuSharing, SharesFillTheCardsThatTheirQuotaCounts) {
    GpuTeams cluster;
    for (int i = 0; i < 4; ++i) cluster.add_node(2, [](auto&, auto&) {});
    cluster.add_team("a", true, 2);
    EXPECT_EQ(cluster.submit("a", "wide", "service", 1, 2, 8), 1);
    EXPECT_EQ(cluster.submit("a", "whole", "batch", 1, 1, 0), 0);
    EXPECT_EQ(cluster.submit("a", "small", "service", 20, 1, 8), 18);
}

TEST(GpuSharing, APartitionCountsAsItsPartOfTheCard) {
    GpuTeams cluster;
    cluster.add_node(21, [](auto&, auto& group) {
        for (int i = 0; i < 21; ++i)
            group.mutable_instances(i)->mutable_locality()->set_pci_bus_id(std::to_string(i / 7));
    });
    cluster.add_team("a", true, 2);
    EXPECT_EQ(cluster.submit("a", "slices", "batch", 21, 1, 0), 14);
}

TEST(GpuSharing, AClosedNodeIsNotScoredLikeAnIdleOne) {
    GpuTeams cluster;
    for (const char* attribute : {model::kNodeCheckFailure, "open", model::kDiskPressure})
        cluster.add_node(1, [&](auto& node, auto&) { (*node.mutable_attributes())[attribute] = "true"; });
    cluster.add_team("a", false, 3);
    EXPECT_EQ(cluster.submit("a", "sweep", "batch", 3, 1, 0), 1);
}

}  // namespace
}  // namespace drover::server::sim
