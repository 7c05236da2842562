// SPDX-License-Identifier: Apache-2.0
// Generated teams compete for GPUs, with shares and whole cards, at several isolation levels. The guarantees
// add up to the cluster's size. $DROVER_QUEUE_SEEDS sets the number of seeds.
#include <gtest/gtest.h>

#include <deque>
#include <random>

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

    explicit GpuTeams(uint64_t seed) : world_(seed) {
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
        limits_[team] = limit;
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

    void stop(const std::string& team, const std::string& id) {
        cluster::JobDeregisterRequest request;
        request.mutable_write()->set_namespace_(team);
        request.set_job_id(id);
        call<cluster::JobDeregisterResponse>("Job.Deregister", request);
    }

    // Checks who shares a card, and returns each team's number of cards.
    std::map<std::string, size_t> check_cards() const {
        const auto state = servers_->state();
        std::map<std::string, std::set<std::string>> users;
        state->allocs.each([&](std::string_view, const AllocPtr& record) {
            if (record->brief.terminal()) return;
            const auto& alloc = *record->alloc;
            const auto& given = alloc.allocated_resources().tasks().begin()->second.devices(0);
            EXPECT_FALSE(given.enforced() && !alloc.isolation().empty()) << "an isolated task uses MPS";
            for (const auto& id : given.device_ids()) users[alloc.node_id() + id].insert(alloc.namespace_());
        });
        std::map<std::string, size_t> cards;
        for (const auto& [card, teams] : users)
            for (const auto& team : teams) {
                EXPECT_TRUE(teams.size() == 1 || isolation_of(*state, team) == Isolation::Privileged)
                    << team << " shares a card";
                EXPECT_LE(++cards[team], limits_.at(team)) << team;
            }
        return cards;
    }

    int64_t running(const std::string& team, const std::string& id) const {
        return std::ranges::count_if(servers_->state()->job_allocs(team, id),
                                     [](const AllocPtr& one) { return !one->brief.terminal(); });
    }

    // A guarantee goes first to the team's own jobs that are ahead in the queue.
    void stop_queued_jobs(const std::string& team, const std::string& except) {
        const auto state = servers_->state();
        state->evals.each([&](std::string_view, const EvalPtr& eval) {
            if (eval->namespace_() == team && eval->job_id() != except && eval->type() == "batch" &&
                eval->status() == model::kEvalStatusBlocked)
                stop(team, eval->job_id());
        });
    }

    uint64_t index() const { return servers_->state()->index; }
    bool has_placed_since(const std::string& team, uint64_t since) const {
        bool placed = false;
        servers_->state()->allocs.each([&](std::string_view, const AllocPtr& one) {
            placed |= one->brief.ns == team && one->brief.create_index > since;
        });
        return placed;
    }

    std::string describe() const {
        std::string text;
        servers_->state()->allocs.each([&](std::string_view, const AllocPtr& record) {
            if (record->brief.terminal()) return;
            const auto& alloc = *record->alloc;
            const auto& given = alloc.allocated_resources().tasks().begin()->second.devices(0);
            text += fmt::format("\n{}/{} {} has {} of {} on {}", alloc.namespace_(), alloc.name(),
                                alloc.isolation(), given.share(), fmt::join(given.device_ids(), ","),
                                alloc.node_name());
        });
        servers_->state()->evals.each([&](std::string_view, const EvalPtr& eval) {
            if (eval->status() != model::kEvalStatusBlocked) return;
            for (const auto& [group, metric] : eval->failed_tg_allocs())
                text += fmt::format("\n{}/{} waits: {}", eval->namespace_(), eval->job_id(),
                                    fmt::join(metric.quota_exhausted(), "; "));
        });
        return text;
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
    std::map<std::string, size_t> limits_;
};

void compete_for_gpus(uint64_t seed) {
    std::mt19937_64 random(seed);
    const auto pick = [&](int below) { return static_cast<int>(random() % static_cast<uint64_t>(below)); };
    const std::vector<std::string> teams = {"a", "b", "c"};
    GpuTeams cluster(seed);
    for (const int gpus : {2, 4})
        cluster.add_node(gpus,
                         [&](auto&, auto& group) { group.mutable_sharing()->set_enforced(pick(4) == 0); });
    for (const auto& team : teams)
        cluster.add_team(team, pick(3) > 0, GpuTeams::kGuaranteed + static_cast<size_t>(pick(5)));
    std::vector<std::pair<std::string, std::string>> jobs;
    for (int step = 0; step < 12 && !::testing::Test::HasFailure(); ++step) {
        const auto& team = teams[static_cast<size_t>(pick(step < 4 ? 2 : 3))];
        const auto id = fmt::format("job-{}", step);
        const char* type = pick(2) == 0 ? "service" : "batch";
        const uint64_t index = cluster.index();
        auto before = cluster.check_cards();
        SCOPED_TRACE(fmt::format("before {}/{}:{}", team, id, cluster.describe()));
        if (!jobs.empty() && pick(5) == 0) {
            const auto job = jobs.begin() + pick(static_cast<int>(jobs.size()));
            cluster.stop(job->first, job->second);
            before.erase(job->first);
            jobs.erase(job);
        } else if (const int gib = std::array{0, 8, 8, 30, 50}[static_cast<size_t>(pick(5))]; pick(2) == 0) {
            const int count = 1 + pick(5);
            cluster.submit(team, id, type, count, 1 + pick(3), gib);
            jobs.emplace_back(team, id);
        } else {
            if (cluster.submit(team, id, type, 1, 1, gib) == 0 && before[team] < GpuTeams::kGuaranteed) {
                cluster.stop_queued_jobs(team, id);
                before.erase(team);
            }
            EXPECT_TRUE(cluster.running(team, id) == 1 ||
                        cluster.check_cards()[team] >= GpuTeams::kGuaranteed)
                << team << " cannot claim its guarantee for " << type << " with " << gib
                << " GiB:" << cluster.describe();
            jobs.emplace_back(team, id);
        }
        auto after = cluster.check_cards();
        for (const auto& [other, cards] : before)  // a team that has placed more may have become a borrower
            EXPECT_TRUE(cluster.has_placed_since(other, index) || cards > GpuTeams::kGuaranteed ||
                        after[other] >= cards)
                << other << " lost a guaranteed card:" << cluster.describe();
    }
}

TEST(GpuSharing, GuaranteesCanBeClaimedAndIsolatedTeamsShareNoCard) {
    const char* seeds = std::getenv("DROVER_QUEUE_SEEDS");
    for (uint64_t seed = 0; seed < parse_uint(seeds ? seeds : "").value_or(20) && !HasFailure(); ++seed) {
        SCOPED_TRACE(seed);
        compete_for_gpus(seed);
    }
}

TEST(GpuSharing, SharesFillTheCardsThatTheirQuotaCounts) {
    GpuTeams cluster(1);
    for (int i = 0; i < 4; ++i) cluster.add_node(2, [](auto&, auto&) {});
    cluster.add_team("a", true, 2);
    EXPECT_EQ(cluster.submit("a", "wide", "service", 1, 2, 8), 1);
    EXPECT_EQ(cluster.submit("a", "whole", "batch", 1, 1, 0), 0);
    EXPECT_EQ(cluster.submit("a", "small", "service", 20, 1, 8), 18);
}

TEST(GpuSharing, APartitionCountsAsItsPartOfTheCard) {
    GpuTeams cluster(1);
    cluster.add_node(21, [](auto&, auto& group) {
        for (int i = 0; i < 21; ++i)
            group.mutable_instances(i)->mutable_locality()->set_pci_bus_id(std::to_string(i / 7));
    });
    cluster.add_team("a", true, 2);
    EXPECT_EQ(cluster.submit("a", "slices", "batch", 21, 1, 0), 14);
}

TEST(GpuSharing, AClosedNodeIsNotScoredLikeAnIdleOne) {
    GpuTeams cluster(1);
    for (const char* attribute : {model::kNodeCheckFailure, "open", model::kDiskPressure})
        cluster.add_node(1, [&](auto& node, auto&) { (*node.mutable_attributes())[attribute] = "true"; });
    cluster.add_team("a", false, 3);
    EXPECT_EQ(cluster.submit("a", "sweep", "batch", 3, 1, 0), 1);
}

}  // namespace
}  // namespace drover::server::sim
