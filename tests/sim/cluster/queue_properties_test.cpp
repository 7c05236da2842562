// SPDX-License-Identifier: Apache-2.0
// Runs seeded random workloads of three teams on three servers whose leader keeps failing, and checks that
//  - no job starves that fits beside the other teams' guarantees,
//  - a guarantee is never suspended, and
//  - a reservation that cannot take effect lapses.
// DROVER_QUEUE_SEEDS sets the number of workloads.
#include <array>
#include <deque>

#include "base/log.h"
#include "base/strings.h"
#include "model/status.h"
#include "proto/cluster/namespaces.pb.h"
#include "proto/cluster/queue.pb.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::server::sim {
namespace {

// Three nodes of four GPUs. Every allocation takes one GPU, so amounts alone decide what fits.
class GpuQueueCluster {
 public:
    static constexpr int64_t kGpus = 12;

    explicit GpuQueueCluster(uint64_t seed) : world_(seed) {
        log::set_level(log::Level::Off);
        const auto configure = [](auto& config) { config.mutable_server()->set_min_heartbeat_ttl(kMinute); };
        servers_ = Servers::start(world_, testing::options(dir_.path, configure), 3).value();
        site_.emplace(Environment{.runtime = world_, .timers = *timers_, .cluster = *servers_});
        site_->batch_time_of = [this](const std::string& name) {
            return run_times_.at(name.substr(0, name.find('.')));
        };
        for (int i = 0; i < kGpus / 4; ++i) {
            auto node = simulated_node(world_, fmt::format("n{}", i), 16, 1000, 65'536);
            add_simulated_driver(node, "mock");
            add_simulated_gpus(node, 4);
            machines_.emplace_back(*site_, std::move(node)).power_on();
        }
        world_.run_for(2 * kMinute);
    }

    // 0 omits an amount.
    void add_team(const std::string& team, int64_t guaranteed, int64_t limit, bool queue_services = false) {
        cluster::PutQuotaRequest quota;
        quota.mutable_quota()->set_name(team);
        auto& region = *quota.mutable_quota()->add_limits();
        region.set_region("global");
        const auto add = [](model::QuotaResources& to, int64_t count) {
            auto& device = *to.add_devices();
            device.set_name("gpu");
            device.set_count(static_cast<uint64_t>(count));
        };
        if (guaranteed > 0) add(*region.mutable_guaranteed(), guaranteed);
        if (limit > 0) add(*region.mutable_region_limit(), limit);
        call<cluster::WriteMeta>("Quotas.Put", quota);
        cluster::PutNamespaceRequest ns;
        ns.mutable_namespace_()->set_name(team);
        ns.mutable_namespace_()->set_quota(team);
        ns.mutable_namespace_()->mutable_runs()->set_queue_gpu_services(queue_services);
        call<cluster::WriteMeta>("Namespaces.Put", ns);
    }

    // Submits a gang, or a service if `run_time` is 0.
    void submit(const JobId& id, int64_t gpus, int64_t priority, int64_t run_time, int64_t limit) {
        cluster::JobRegisterRequest request;
        auto& job = *request.mutable_job() =
            testing::job(id.second, run_time > 0 ? "batch" : "service", gpus);
        request.mutable_write()->set_namespace_(id.first);
        job.set_namespace_(id.first);
        job.set_priority(priority);
        auto& group = *job.mutable_task_groups(0);
        if (gpus > 1) group.set_gang("all");
        if (limit > 0) group.set_max_run_duration(limit);
        group.mutable_tasks(0)->mutable_resources()->add_devices()->set_name("gpu");
        run_times_[id.second] = run_time;
        call<cluster::JobRegisterResponse>("Job.Register", request);
    }
    void stop(const JobId& id) {
        cluster::JobDeregisterRequest request;
        request.mutable_write()->set_namespace_(id.first);
        request.set_job_id(id.second);
        call<cluster::JobDeregisterResponse>("Job.Deregister", request);
    }
    void replace_leader() {
        size_t leader = 0;
        while (leader < 2 && !servers_->leads(leader)) ++leader;
        servers_->kill(leader);
        world_.run_for(20 * kSecond);
        EXPECT_TRUE(servers_->revive(leader));
        world_.run_for(5 * kSecond);
    }

    cluster::QueueStatus queue() {
        cluster::QueueRequest request;
        request.mutable_query()->set_namespace_("*");
        return call<cluster::QueueResponse>("Queue.List", request).queue();
    }
    bool has_started(const JobId& id) const {
        return !servers_->state()->job_allocs(id.first, id.second).empty();
    }
    int64_t gpus_used(const std::string& team) const { return servers_->state()->quota_use_of(team).allocs; }
    SimulatedRuntime& world() { return world_; }

 private:
    template <class Response, class Request>
    Response call(std::string_view method, const Request& request) {
        const auto response = servers_->call_sync<Response>(method, request);
        EXPECT_TRUE(response) << method << ": " << response.error().message();
        return response ? *response : Response();
    }

    // Syncing thousands of log entries to a disk would take most of the time.
    struct MemoryDir {
        MemoryDir() { EXPECT_TRUE(::mkdtemp(path.data())); }
        ~MemoryDir() { (void)remove_tree(path); }
        std::string path = "/dev/shm/drover-queue-test-XXXXXX";
    };

    MemoryDir dir_;
    SimulatedRuntime world_;
    const std::unique_ptr<TimerQueue> timers_ = world_.timers();
    std::unique_ptr<Servers> servers_;
    std::optional<Environment> site_;
    std::deque<Machine> machines_;
    std::map<std::string, int64_t> run_times_;  // by job ID
};

// Every team always has small jobs waiting. One large job at a time joins them at a higher priority.
class RandomQueueWorkload {
 public:
    struct Totals {
        int started = 0, lapsed = 0, claims = 0;
    };

    RandomQueueWorkload(uint64_t seed, Totals& totals) : cluster_(seed), totals_(totals) {
        for (auto& team : teams_) {
            if (team.name != "c") team.guaranteed = between(2, 4);
            if (between(0, 1) == 0) team.limit = between(4, 9);
            cluster_.add_team(team.name, team.guaranteed, team.limit);
        }
    }

    void run() {
        for (int round = 0; round < kLargeJobs && !::testing::Test::HasFailure(); ++round) {
            for (int i = 0; i < 6; ++i) step();
            run_large_job(teams_[static_cast<size_t>(round) % teams_.size()]);
        }
        for (int i = 0; i < 60 && !cluster_.queue().jobs().empty(); ++i) cluster_.world().run_for(kMinute);
        EXPECT_EQ(cluster_.queue().jobs_size(), 0) << "small jobs starve";
    }

 private:
    static constexpr int kLargeJobs = 6;
    static constexpr int64_t kStepNs = 15 * kSecond, kRunMaxSeconds = 150;
    static constexpr int64_t kLargeWaitMaxNs = 15 * kMinute;

    struct Team {
        std::string name;
        int64_t guaranteed = 0, limit = 0;
        std::string claimant = {};  // the job that the unused guarantee could have run at the last step
    };
    struct Large {
        JobId id;
        bool fits;       // beside the other guarantees
        bool may_claim;  // its own guarantee before later jobs
    };

    int64_t between(int64_t low, int64_t high) {
        return low + static_cast<int64_t>(cluster_.world().random() % static_cast<uint64_t>(high - low + 1));
    }

    JobId submit(const Team& team, int64_t gpus, int64_t priority) {
        const JobId id(team.name, fmt::format("job-{}", ++submitted_));
        const int64_t seconds = between(40, kRunMaxSeconds);
        cluster_.submit(id, gpus, priority, seconds * kSecond, (seconds + between(5, 60)) * kSecond);
        return id;
    }

    cluster::QueueStatus step() {
        cluster_.world().run_for(kStepNs);
        auto queue = cluster_.queue();
        for (auto& team : teams_) check_guarantee(team, queue);
        for (const auto& team : teams_)
            if (std::count_if(queue.jobs().begin(), queue.jobs().end(),
                              [&](const auto& job) { return job.namespace_() == team.name; }) < 3)
                submit(team, between(1, 2), 50);
        return queue;
    }

    // A team's first job must start at once if it fits the unused guarantee. A large borrower does not count
    // as first, unless it fits beside the other guarantees and has had the team's own jobs to wait for.
    void check_guarantee(Team& team, const cluster::QueueStatus& queue) {
        const auto before = std::exchange(team.claimant, "");
        const int64_t used = cluster_.gpus_used(team.name);
        if (large_ && large_->id.first == team.name && large_->fits && used > 0) large_->may_claim = true;
        for (const auto& job : queue.jobs()) {
            if (job.namespace_() != team.name) continue;
            if (large_ && job.job_id() == large_->id.second && !large_->may_claim) continue;
            if (used + job.allocations() <= team.guaranteed) team.claimant = job.job_id();
            break;
        }
        totals_.claims += team.guaranteed > 0 && used >= team.guaranteed;
        EXPECT_TRUE(before.empty() || before != team.claimant)
            << "the guarantee of " << team.name << " is suspended:\n"
            << queue.DebugString();
    }

    void run_large_job(const Team& team) {
        int64_t beside = GpuQueueCluster::kGpus;
        for (const auto& other : teams_) beside -= other.name == team.name ? 0 : other.guaranteed;
        const int64_t most = team.limit > 0 ? team.limit : GpuQueueCluster::kGpus;
        // The sizes at which the rules change are the hardest.
        const std::array sizes = {beside, beside + 1, std::max<int64_t>(3, team.guaranteed),
                                  between(3, most)};
        const int64_t gpus = std::min(most, sizes[static_cast<size_t>(between(0, 3))]);
        large_ = Large{submit(team, gpus, 60), gpus <= beside, gpus <= team.guaranteed};
        const int64_t failure_step = between(0, 10);
        cluster::QueueStatus queue;
        bool settled = false;
        for (int64_t i = 0; !settled && i < kLargeWaitMaxNs / kStepNs; ++i) {
            if (i == failure_step) cluster_.replace_leader();
            queue = step();
            const bool lapsed = !queue.jobs().empty() && queue.jobs(0).job_id() == large_->id.second &&
                                queue.jobs(0).reserved_nodes() == 0 && queue.jobs(0).expected_start() == 0;
            const bool started = cluster_.has_started(large_->id);
            settled = started || (lapsed && !large_->fits);
            if (settled) ++(started ? totals_.started : totals_.lapsed);
        }
        EXPECT_TRUE(settled) << large_->id.second << " of " << team.name << " with " << gpus << " GPUs "
                             << (large_->fits ? "starves" : "keeps a useless reservation") << ":\n"
                             << queue.DebugString();
        cluster_.stop(large_->id);
        large_.reset();
    }

    GpuQueueCluster cluster_;
    Totals& totals_;
    std::array<Team, 3> teams_ = {{{"a"}, {"b"}, {"c"}}};
    std::optional<Large> large_;
    int submitted_ = 0;
};

TEST(QueueProperties, HoldInRandomWorkloadsAcrossLeaderChanges) {
    const char* wanted = std::getenv("DROVER_QUEUE_SEEDS");
    RandomQueueWorkload::Totals totals;
    for (uint64_t seed = 1; seed <= parse_uint(wanted ? wanted : "").value_or(2) && !HasFailure(); ++seed) {
        SCOPED_TRACE(fmt::format("seed {}", seed));
        RandomQueueWorkload(seed, totals).run();
    }
    EXPECT_GT(totals.started, 0);
    EXPECT_GT(totals.lapsed, 0);
    EXPECT_GT(totals.claims, 0);
}

TEST(QueueGpuServices, ServicesOfSuchANamespaceWaitForReservations) {
    GpuQueueCluster cluster(1);
    cluster.add_team("team", 0, 0, true);
    const auto starts = [&](const JobId& id, int64_t gpus, int64_t run_time) {
        cluster.submit(id, gpus, run_time > 0 ? 60 : 50, run_time, 2 * run_time);
        cluster.world().run_for(kMinute);
        return cluster.has_started(id);
    };
    ASSERT_TRUE(starts({"default", "running"}, 1, kHour));
    ASSERT_FALSE(starts({"default", "gang"}, GpuQueueCluster::kGpus, kHour));
    EXPECT_FALSE(starts({"team", "notebook"}, 1, 0));
    cluster.replace_leader();
    EXPECT_FALSE(cluster.has_started({"team", "notebook"}));
    cluster.stop({"default", "gang"});
    cluster.world().run_for(70 * kSecond);
    EXPECT_TRUE(cluster.has_started({"team", "notebook"}));
}

}  // namespace
}  // namespace drover::server::sim
