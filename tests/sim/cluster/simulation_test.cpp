// SPDX-License-Identifier: Apache-2.0
// Runs three real servers and simulated nodes on simulated time (server-lite/sim). Servers, disks, clocks and
// nodes fail, drain and are partitioned at random, while jobs are updated, scaled and preempted. checks.h
// runs twice a minute. At the end all faults are repaired, and every job must be fully running.
//
// DROVER_SIM_SEED=7 DROVER_SIM_SEEDS=20 DROVER_SIM_HOURS=72 selects other and longer runs. A seed repeats
// exactly. DROVER_SIM_LOG=1 prints the servers' log, and DROVER_SIM_TRACE=1 everything that goes into the
// digest.
#include <deque>
#include <filesystem>

#include "base/log.h"
#include "base/strings.h"
#include "model/status.h"
#include "proto/cluster/scaling.pb.h"
#include "proto/cluster/scheduling.pb.h"
#include "proto/raft/command.pb.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"
#include "tests/sim/cluster/checks.h"

namespace drover::server::sim {
namespace {

constexpr size_t kMachines = 8;

uint64_t from_environment(const char* name, uint64_t otherwise) {
    const char* text = std::getenv(name);
    return text ? parse_uint(text).value_or(otherwise) : otherwise;
}

model::Job sized_job(const std::string& id, const std::string& type, int64_t count, int64_t priority,
                     int64_t memory) {
    auto job = testing::job(id, type, count);
    job.set_priority(priority);
    job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_cpu(200);
    job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_memory_mb(memory);
    return job;
}

// Returns jobs that together fit on the cluster, except while nodes are down or a training job is running.
std::vector<model::Job> long_running_jobs() {
    auto web = sized_job("web", "service", 4, 60, 500), api = sized_job("api", "service", 4, 60, 500),
         cache = sized_job("cache", "service", 3, 60, 500), logs = sized_job("logs", "system", 1, 90, 100);
    auto& update = *web.mutable_task_groups(0)->mutable_update();
    update.set_max_parallel(2);
    update.set_canary(1);
    update.set_auto_promote(true);
    update.set_auto_revert(true);
    auto& port = *web.mutable_task_groups(0)->add_networks()->add_reserved_ports();
    port.set_label("http");
    port.set_value(80);
    api.mutable_task_groups(0)->add_networks()->add_dynamic_ports()->set_label("rpc");
    api.mutable_task_groups(0)->mutable_disconnect()->set_lost_after(30 * kMinute);
    logs.mutable_task_groups(0)->mutable_disconnect()->set_lost_after(30 * kMinute);
    auto& resources = *cache.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources();
    resources.clear_cpu();
    resources.set_cores(1);
    return {web, api, cache, logs, sized_job("filler", "service", 9, 10, 1500)};
}

class FaultSimulation {
 public:
    explicit FaultSimulation(uint64_t seed) : world_(seed), random_(seed) {
        auto options = testing::options(dir_.path, [](auto& config) {
            config.mutable_server()->set_min_heartbeat_ttl(kMinute);
            auto& preemption =
                *config.mutable_server()->mutable_default_scheduler_config()->mutable_preemption_config();
            preemption.set_system_scheduler_enabled(true);
            preemption.set_service_scheduler_enabled(true);
            preemption.set_batch_scheduler_enabled(true);
        });
        options.snapshot_threshold = 200;
        const auto on_apply = [this](size_t server, const raft::Entry& entry) {
            record_entry(server, entry);
        };
        servers_ = Servers::start(world_, std::move(options), 3, on_apply).value();
        site_.emplace(Environment{.runtime = world_,
                                  .timers = *timers_,
                                  .cluster = *servers_,
                                  .finished = [this](const std::string& name) { ++finished_[name]; }});
        for (size_t i = 0; i < kMachines; ++i) {
            auto node = simulated_node(world_, fmt::format("n{}", i), 4, 1000, 4096);
            add_simulated_driver(node, "mock");
            add_simulated_gpus(node, i % 2 == 0 ? 2 : 0);
            machines_.emplace_back(*site_, std::move(node)).power_on();
        }
        for (const auto& job : jobs_) submit(job);
    }

    void run(int64_t time) {
        constexpr std::array kFaults = {&FaultSimulation::kill_server,
                                        &FaultSimulation::cut_off_server,
                                        &FaultSimulation::switch_off_machine,
                                        &FaultSimulation::cut_off_machine,
                                        &FaultSimulation::drain,
                                        &FaultSimulation::fail_task,
                                        &FaultSimulation::update,
                                        &FaultSimulation::scale,
                                        &FaultSimulation::train,
                                        &FaultSimulation::fail_disk,
                                        &FaultSimulation::step_clock,
                                        &FaultSimulation::refuse_calls,
                                        &FaultSimulation::restore,
                                        &FaultSimulation::kill_planner,
                                        &FaultSimulation::delay_planner};
        // Every run has these faults at least once, while no other fault can prevent them.
        pass(kMinute);
        backup_ = servers_->state();
        for (auto& job : jobs_) change(job);
        pass(5 * kMinute);
        restore();
        pass(5 * kMinute);
        expect_all_running();
        kill_planner();
        delay_planner();
        EXPECT_GT(killed_in_plan_, 0);
        EXPECT_GT(returned_for_lag_, 0);
        step_clock();
        for (const int64_t end = world_.mono_now() + time; world_.mono_now() < end && healthy();) {
            (this->*kFaults[pick(kFaults.size())])();
            // A third of the pauses are short, so that the next fault overlaps with this one.
            pass(pick(3) == 0 ? minutes(1) / 30 : minutes(30));
        }
    }

    // Gives the cluster time to recover from the faults. Only a failed deployment waits for an operator.
    void recover() {
        pass(2 * kHour);
        const auto state = servers_->state();
        ASSERT_TRUE(state);
        for (auto& job : jobs_) {
            job = *state->job("default", job.id());
            const auto deployment = state->latest_deployment("default", job.id());
            if (deployment && deployment->status() == model::kDeploymentFailed) change(job);
        }
        pass(kHour);
    }

    // Returns a hash of the run: every injected fault and every applied log entry, each with its time.
    std::string digest() const { return fmt::format("{:016x}", digest_); }
    bool healthy() const { return checks_.findings().empty(); }
    std::string findings() const { return join(checks_.findings(), "\n"); }

    void expect_all_running() const {
        std::multiset<std::string> running, wanted;
        for (const auto& machine : machines_)
            for (const auto& [id, task] : machine.tasks())
                if (task->finished_at == 0) running.insert(task->name);
        for (const auto& job : jobs_) {
            const bool everywhere = job.type() == model::kJobTypeSystem;
            for (int64_t i = 0; i < (everywhere ? std::ssize(machines_) : job.task_groups(0).count()); ++i)
                wanted.insert(fmt::format("{}.g[{}]", job.id(), everywhere ? 0 : i));
        }
        EXPECT_EQ(join({running.begin(), running.end()}, " "), join({wanted.begin(), wanted.end()}, " "));
        for (const auto& [name, times] : finished_) EXPECT_GE(times, 1) << name << " has never done its work";
    }

 private:
    size_t pick(size_t below) { return random_() % below; }
    int64_t minutes(size_t most) { return static_cast<int64_t>(1 + pick(most * 60)) * kSecond; }
    void record(std::string_view event) {
        const auto line = fmt::format("{} {}\n", world_.mono_now(), event);
        if (trace_) fmt::print("{}", line);
        digest_ = std::hash<std::string>()(digest() + line);
    }
    // Adds an applied log entry to the hash of the run. Uses protobuf's text format, which sorts map entries,
    // because their order in the wire format is random.
    void record_entry(size_t server, const raft::Entry& entry) {
        cmd::Command command;
        EXPECT_TRUE(command.ParseFromArray(entry.command.data(), static_cast<int>(entry.command.size())));
        if (command.has_restore()) command.mutable_restore()->clear_records();  // in the wire format
        record(fmt::format("server {} applies {}: {}", server, entry.index, command.ShortDebugString()));
    }
    void note(const std::string& what) {
        record(what);
        log::info("sim", what, {{"at", format_duration(world_.mono_now())}});
    }

    void pass(int64_t time) {
        for (; time > 0 && healthy(); time -= 30 * kSecond) {
            world_.run_for(std::min(time, 30 * kSecond));
            checks_.check(servers_->standings());
            if (const auto state = servers_->state()) checks_.check(*state, world_.unix_now());
        }
    }

    // Retries the request until the cluster accepts it.
    template <class Response, class Request>
    void call_until_accepted(std::string_view method, const Request& request) {
        for (int tries = 0; healthy(); pass(10 * kSecond)) {
            const auto answer = servers_->call_sync<Response>(method, request);
            if (answer) return;
            ASSERT_LT(++tries, 1000) << method << ": " << answer.error().message();
        }
    }
    void submit(const model::Job& job) {
        cluster::JobRegisterRequest request;
        *request.mutable_job() = job;
        call_until_accepted<cluster::JobRegisterResponse>("Job.Register", request);
    }
    void change(model::Job& job) {
        (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["RELEASE"] =
            std::to_string(++releases_);
        submit(job);
    }

    void kill_server() {
        const size_t which = pick(3);
        note(fmt::format("server {} is killed", which));
        servers_->kill(which);
        world_.after(minutes(20), [this, which] { EXPECT_TRUE(servers_->revive(which)); });
    }
    void cut_off_server() {
        const size_t which = pick(3);
        note(fmt::format("server {} is cut off", which));
        servers_->set_partitioned(which, true);
        world_.after(minutes(10), [this, which] { servers_->set_partitioned(which, false); });
    }
    void fail_disk() {
        const size_t which = pick(3);
        const bool full = pick(2) == 0;
        note(fmt::format("the disk of server {} {}", which, full ? "is full" : "hangs"));
        servers_->set_disk(which, full ? Servers::Disk::Full : Servers::Disk::Hanging);
        world_.after(minutes(10), [this, which] { servers_->set_disk(which, Servers::Disk::Healthy); });
    }
    // Prefers the leader, since a follower's clock decides nothing.
    void step_clock() {
        constexpr std::array kOffsets = {kMinute, -kMinute, 2 * kHour, -2 * kHour, kHour * 24 * 365 * 12};
        size_t which = 0;
        while (which < 2 && !servers_->leads(which)) ++which;
        const int64_t offset = kOffsets[pick(kOffsets.size())];
        note(fmt::format("the clock of server {} is off by {}", which, format_duration(offset)));
        servers_->set_clock(which, offset);
        world_.after(minutes(10), [this, which] { servers_->set_clock(which, 0); });
        update();  // stores times of the wrong clock
        fail_task();
    }
    // Restores the last backup, and usually takes a new one.
    void restore() {
        if (next_backup_) backup_ = std::exchange(next_backup_, nullptr);
        note(fmt::format("the snapshot of index {} is restored", backup_->index));
        while (healthy() && !servers_->restore(*backup_)) pass(10 * kSecond);
        std::erase_if(finished_, [this](const auto& work) {
            return !backup_->job("default", work.first.substr(0, work.first.find('.')));
        });
        if (pick(4) == 0) return;
        world_.after(minutes(60), [this] {
            if (auto state = servers_->state()) next_backup_ = std::move(state);
        });
    }
    void refuse_calls() {
        const size_t which = pick(3);
        note(fmt::format("server {} refuses calls", which));
        servers_->set_refusing(which, true);
        world_.after(minutes(10), [this, which] { servers_->set_refusing(which, false); });
    }
    // Updates a job while one follower has the only workers. `prepare` and `on_submit` inject the fault.
    void plan_on_follower(const std::function<void(size_t)>& prepare,
                          const std::function<void(size_t, const cluster::PlanOutcome&)>& on_submit) {
        size_t which = pick(3);
        if (servers_->leads(which)) which = (which + 1) % 3;
        note(fmt::format("only server {} has workers", which));
        for (size_t i = 0; i < 3; ++i) servers_->set_workers(i, i == which ? 2 : 0);
        servers_->on_worker_rpc = [&](size_t follower, const google::protobuf::Message& request) {
            if (const auto* submitted = dynamic_cast<const cluster::SubmitPlanRequest*>(&request))
                on_submit(follower, submitted->outcome());
            return 0;
        };
        prepare(which);
        update();
        pass(10 * kSecond);
        servers_->on_worker_rpc = nullptr;
        for (size_t i = 0; i < 3; ++i) servers_->set_workers(i, 2);
        pass(2 * kMinute);
    }
    void kill_planner() {
        plan_on_follower([](size_t) {},
                         [this](size_t which, const cluster::PlanOutcome& outcome) {
                             if (!outcome.has_plan()) return;
                             note(fmt::format("server {} is killed while it submits a plan", which));
                             ++killed_in_plan_;
                             // The plan may or may not reach the leader first.
                             world_.after(static_cast<int64_t>(pick(6)) * kMillisecond,
                                          [this, which] { servers_->kill(which); });
                             world_.after(minutes(1),
                                          [this, which] { EXPECT_TRUE(servers_->revive(which)); });
                         });
    }
    void delay_planner() {
        const auto hang_disk = [this](size_t which) {
            servers_->set_disk(which, Servers::Disk::Hanging);
            world_.after(20 * kSecond, [this, which] { servers_->set_disk(which, Servers::Disk::Healthy); });
        };
        plan_on_follower(hang_disk, [this](size_t, const cluster::PlanOutcome& outcome) {
            if (outcome.outcome_case() == cluster::PlanOutcome::OUTCOME_NOT_SET) ++returned_for_lag_;
        });
    }
    Machine& machine_that(std::string_view event) {
        auto& machine = machines_[pick(kMachines)];
        note(fmt::format("{} {}", machine.node().name(), event));
        return machine;
    }
    void switch_off_machine() {
        auto& machine = machine_that("is switched off");
        machine.power_off();
        world_.after(minutes(60), [&machine] { machine.power_on(); });
    }
    void cut_off_machine() {
        auto& machine = machine_that("is cut off");
        machine.set_partitioned(true);
        world_.after(minutes(45), [&machine] { machine.set_partitioned(false); });
    }
    void drain() {
        cluster::NodeUpdateDrainRequest request;
        request.set_node_id(machine_that("drains").node().id());
        request.mutable_drain_spec()->set_deadline(20 * kMinute);
        call_until_accepted<cluster::NodeUpdateResponse>("Node.UpdateDrain", request);
        pass(minutes(25));
        request.clear_drain_spec();
        request.set_mark_eligible(true);
        call_until_accepted<cluster::NodeUpdateResponse>("Node.UpdateDrain", request);
    }
    void fail_task() {
        auto& machine = machine_that("has a task that fails");
        for (const auto& [id, task] : machine.tasks())
            if (task->finished_at == 0 && !task->is_batch && !task->name.starts_with("logs"))
                return machine.fail(task->id);
    }
    void update() {
        auto& job = jobs_[pick(jobs_.size())];
        note(job.id() + " is updated");
        change(job);
    }
    void scale() {
        auto& job = jobs_[pick(2)];
        note(job.id() + " is scaled");
        cluster::JobScaleRequest request;
        request.set_job_id(job.id());
        request.set_count(static_cast<int64_t>(1 + pick(5)));
        (*request.mutable_target())["Group"] = "g";
        job.mutable_task_groups(0)->set_count(request.count());
        (void)servers_->call_sync<cluster::JobRegisterResponse>("Scaling.Scale",
                                                                // The result is ignored, because scaling is
                                                                // refused while a deployment is running.
                                                                request);
    }
    void train() {
        auto job = sized_job(fmt::format("train-{}", ++releases_), "batch", 3, 40, 1500);
        note(job.id() + " is submitted");
        job.mutable_task_groups(0)->set_gang("ring");
        auto& device = *job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->add_devices();
        device.set_name("gpu");
        device.set_count(1);
        for (int i = 0; i < 3; ++i) finished_[fmt::format("{}.g[{}]", job.id(), i)];
        submit(job);
    }

    const bool trace_ = from_environment("DROVER_SIM_TRACE", 0) != 0;
    uint64_t digest_ = 0;
    testing::TempDir dir_;
    SimulatedRuntime world_;
    std::mt19937_64 random_;
    const std::unique_ptr<TimerQueue> timers_ = world_.timers();
    std::unique_ptr<Servers> servers_;
    std::optional<Environment> site_;
    std::deque<Machine> machines_;
    std::vector<model::Job> jobs_ = long_running_jobs();
    std::map<std::string, int> finished_;  // batch completions by allocation name
    int releases_ = 0, killed_in_plan_ = 0, returned_for_lag_ = 0;
    StatePtr backup_, next_backup_;
    Checks checks_;
};

std::string repeat_command(uint64_t seed, uint64_t hours) {
    return fmt::format(
        "DROVER_SIM_SEED={} DROVER_SIM_HOURS={} {} --gtest_filter=ClusterSimulation.InvariantsHold", seed,
        hours, std::filesystem::read_symlink("/proc/self/exe").string());
}

void simulate(uint64_t seed, uint64_t hours) {
    log::set_level(from_environment("DROVER_SIM_LOG", 0) == 0 ? log::Level::Off : log::Level::Info);
    const auto command = repeat_command(seed, hours);
    fmt::print(stderr, "running {}\n", command);  // a crash would not print SCOPED_TRACE
    SCOPED_TRACE("repeat with: DROVER_SIM_LOG=1 " + command);
    FaultSimulation simulation(seed);
    simulation.run(static_cast<int64_t>(hours) * kHour);
    simulation.recover();
    EXPECT_EQ(simulation.findings(), "");
    if (simulation.healthy()) simulation.expect_all_running();
    fmt::print(stderr, "seed {}: digest {}\n", seed, simulation.digest());
}

TEST(ClusterSimulation, InvariantsHold) {
    const uint64_t first = from_environment("DROVER_SIM_SEED", 1);
    for (uint64_t seed = first; seed < first + from_environment("DROVER_SIM_SEEDS", 1); ++seed)
        simulate(seed, from_environment("DROVER_SIM_HOURS", 6));
}

TEST(ClusterSimulation, RepeatsExactlyFromItsSeed) {
    constexpr uint64_t kSeed = 2, kHours = 2;
    log::set_level(log::Level::Off);
    const auto digest_of = [](uint64_t seed) {
        FaultSimulation simulation(seed);
        simulation.run(kHours * kHour);
        return simulation.digest();
    };
    const auto digest = digest_of(kSeed);
    EXPECT_EQ(digest_of(kSeed), digest)
        << "compare two runs of: DROVER_SIM_TRACE=1 " << repeat_command(kSeed, kHours);
    EXPECT_NE(digest_of(kSeed + 1), digest);
}

}  // namespace
}  // namespace drover::server::sim
