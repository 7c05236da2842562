// SPDX-License-Identifier: Apache-2.0
// A server in one process, asked over its ClusterPort:
//
//     server_bench [DIRECTORY]            how long from Job.Register until a client's long poll sees the
//                                         allocation, registers a second, placements a second. Without a
//                                         directory: in memory, as agent -dev
//     server_bench state MB DIRECTORY     makes a state of that size there, of allocations that have run
//     server_bench old-state MB DIRECTORY the same at the first feature level, which a start must migrate
//     server_bench rise MB                how long the rise to the newest feature level pauses such a state
//     server_bench start DIRECTORY        how long a server takes to start with what is there, and to answer
//     server_bench containers NODES COUNT DIRECTORY
//                                         how long until COUNT allocations run on NODES played clients
//     server_bench blocked JOBS           how long until one of so many batch jobs that wait is placed
//                                         after capacity is freed
#include <sys/resource.h>

#include <deque>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "model/feature_level.h"
#include "proto/raft/command.pb.h"
#include "server-lite/fsm/fsm.h"
#include "server-lite/log/raft_io/raft_store.h"
#include "server-lite/log/raft_io/snapshot_file.h"
#include "server-lite/testing/testing.h"
#include "simulator/machine.h"

using namespace drover;
using namespace drover::server;

namespace {

double cpu_seconds() {
    rusage usage{};
    ::getrusage(RUSAGE_SELF, &usage);
    auto seconds = [](const timeval& t) {
        return static_cast<double>(t.tv_sec) + static_cast<double>(t.tv_usec) / 1e6;
    };
    return seconds(usage.ru_utime) + seconds(usage.ru_stime);
}

void submit(Server& server, const model::Job& job) {
    cluster::JobRegisterRequest request;
    *request.mutable_job() = job;
    auto response = ports::call_sync<cluster::JobRegisterResponse>(server.port(), "Job.Register", request);
    if (!response) abort_with(response.error().message(), __FILE__, __LINE__);
}

void latency(Server& server, testing::FakeClient& client) {
    constexpr int kJobs = 50;
    std::vector<double> ms;
    for (int i = 0; i < kJobs; ++i) {
        const size_t before = client.seen_at().size();
        const int64_t start = mono_now();
        submit(server, testing::batch_job(fmt::format("latency-{}", i), 1));
        client.wait_until([&](const auto& all) { return all.size() > before; });
        ms.push_back(static_cast<double>(client.seen_at().back() - start) / 1e6);
    }
    std::sort(ms.begin(), ms.end());
    fmt::print("register -> seen by the client: median {:.2f} ms, worst {:.2f} ms, of {}\n",
               ms[ms.size() / 2], ms.back(), kJobs);
}

void run_allocs(Server& server, testing::FakeClient& client, const char* what, int jobs, int64_t count) {
    const size_t before = client.seen_at().size();
    const size_t total = static_cast<size_t>(jobs) * static_cast<size_t>(count);
    const double cpu = cpu_seconds();
    const int64_t start = mono_now();
    for (int i = 0; i < jobs; ++i) submit(server, testing::batch_job(fmt::format("{}-{}", what, i), count));
    client.wait_until([&](const auto&) { return client.seen_at().size() >= before + total; }, 120 * kSecond);
    const double placed = static_cast<double>(mono_now() - start) / 1e9;
    std::vector<model::Allocation> batch;
    for (const auto& alloc : client.allocs()) {
        if (alloc.client_status() != "pending") continue;
        batch.push_back(alloc);
        if (batch.size() < 20) continue;
        client.report(batch, "running");
        client.report(batch, "complete");
        batch.clear();
    }
    client.report(batch, "complete");
    const double all = static_cast<double>(mono_now() - start) / 1e9;
    const double each = (cpu_seconds() - cpu) * 1e3 / static_cast<double>(total);
    fmt::print(
        "{} x {}: {:.0f} placements/s, {:.0f}/s to complete, {:.2f} ms of CPU each (the played client "
        "included)\n",
        jobs, count, static_cast<double>(total) / placed, static_cast<double>(total) / all, each);
}

// Short jobs that place nothing, by so many users at a time.
void registers(Server& server, int clients) {
    constexpr int64_t kTime = 3 * kSecond;
    std::atomic<int> count{0};
    const double cpu = cpu_seconds();
    const int64_t start = mono_now();
    std::vector<std::thread> threads;
    for (int i = 0; i < clients; ++i)
        threads.emplace_back([&, i] {
            auto job = testing::batch_job(fmt::format("register-{}", i), 0);
            for (int n = 0; mono_now() < start + kTime; ++n, ++count) {
                job.set_priority(1 + n % 100);
                submit(server, job);
            }
        });
    for (auto& thread : threads) thread.join();
    fmt::print("{} clients: {:.0f} registers/s, {:.2f} ms of CPU each\n", clients,
               count * 1e9 / static_cast<double>(mono_now() - start), (cpu_seconds() - cpu) * 1e3 / count);
}

cmd::Command placements(const model::Job& job, const model::Node& node, int count) {
    cmd::Command command;
    command.set_time(unix_now());
    auto& plan = *command.mutable_plan();
    plan.set_namespace_("default");
    plan.set_job_id(job.id());
    const auto eval_id = new_uuid();
    for (int i = 0; i < count; ++i) {
        auto& alloc = *plan.add_placements();
        alloc.set_id(new_uuid());
        alloc.set_eval_id(eval_id);
        alloc.set_namespace_("default");
        alloc.set_job_id(job.id());
        alloc.set_task_group("g");
        alloc.set_name(fmt::format("{}.g[{}]", job.id(), i));
        alloc.set_node_id(node.id());
        alloc.set_node_name(node.name());
        alloc.set_desired_status("run");
        alloc.set_client_status("complete");
        auto& task = (*alloc.mutable_task_states())["t"];
        task.set_state("dead");
        for (const char* type : {"Received", "Task Setup", "Started", "Terminated"}) {
            auto& event = *task.add_events();
            event.set_type(type);
            event.set_time(unix_now());
            event.set_display_message("Exit Code: 0, and what else there is to say about it");
        }
    }
    return command;
}

// Without a directory, times the rise to the next feature level instead of saving the state.
Status make_state(uint64_t megabytes, const std::string& dir, uint32_t feature_level) {
    StateStore store;
    Fsm fsm(store);
    uint64_t index = 0, bytes = 0;
    const auto put = [&](const cmd::Command& command) {
        const auto text = command.SerializeAsString();
        bytes += text.size();
        const raft::Entry entry{++index, 1, text};
        if (auto applied = fsm.apply({&entry, 1}); !applied[0])
            abort_with(applied[0].error().message(), __FILE__, __LINE__);
    };
    cmd::Command level;
    level.mutable_feature_level()->set_level(feature_level);
    put(level);
    std::vector<model::Node> nodes;
    for (int i = 0; i < 100; ++i) {
        cmd::Command command;
        *command.mutable_node_upsert()->mutable_node() =
            nodes.emplace_back(testing::node(fmt::format("n{}", i)));
        put(command);
    }
    size_t jobs = 0;
    while (bytes < megabytes << 20) {
        cmd::Command command;
        auto& job = *command.mutable_job_upsert()->mutable_job();
        job = testing::batch_job(fmt::format("job-{}", jobs), 500);
        job.set_namespace_("default");
        put(command);
        put(placements(job, nodes[jobs++ % nodes.size()], 500));
    }
    if (dir.empty()) {
        const int64_t start = mono_now();
        level.mutable_feature_level()->set_level(feature_level + 1);
        put(level);
        fmt::print("the level rose in {:.3f} s\n", static_cast<double>(mono_now() - start) / 1e9);
        return {};
    }
    // A server refuses a snapshot that has no log beside it.
    DROVER_CHECK(raft::RaftStore::open(dir + "/server", new_uuid()));
    return raft::write_snapshot_file(dir + "/server/snapshot", index, 1, fsm.capture());
}

void time_start(const std::string& dir) {
    const int64_t start = mono_now();
    const double cpu = cpu_seconds();
    auto server = Server::start(testing::options(dir));
    if (!server) abort_with(server.error().message(), __FILE__, __LINE__);
    const int64_t started = mono_now();
    submit(**server, testing::batch_job("first", 0));
    rusage usage{};
    ::getrusage(RUSAGE_SELF, &usage);
    fmt::print(
        "started after {:.2f} s, first write answered after {:.2f} s, {:.2f} s of CPU, {} MB of memory\n",
        static_cast<double>(started - start) / 1e9, static_cast<double>(mono_now() - start) / 1e9,
        cpu_seconds() - cpu, usage.ru_maxrss >> 10);
}

template <class Check>
void sleep_until(const Check& check) {
    while (!check()) std::this_thread::sleep_for(std::chrono::milliseconds(20));
}

// Jobs of 1,000 allocations, with a few under way at a time. Ends the process: taking all of it apart is
// slow.
[[noreturn]] void containers(size_t nodes, size_t count, const std::string& dir) {
    constexpr size_t kPerJob = 1000, kUnderWay = 20'000;
    const auto server = Server::start(testing::options(dir));
    if (!server) abort_with(server.error().message(), __FILE__, __LINE__);
    auto& runtime = system_runtime();
    const auto timers = runtime.timers();
    std::atomic<size_t> started = 0;
    const sim::Environment site{.runtime = runtime,
                                .timers = *timers,
                                .cluster = (*server)->port(),
                                .start_time = 0,
                                .started = [&started](const std::string&) { ++started; }};
    std::deque<sim::Machine> machines;
    for (size_t i = 0; i < nodes; ++i) {
        auto node = sim::simulated_node(runtime, fmt::format("node-{}", i), 2, 2500, 4096);
        sim::add_simulated_driver(node, "mock");
        timers->schedule(0,
                         [&machine = machines.emplace_back(site, std::move(node))] { machine.power_on(); });
    }
    sleep_until([&] {
        const auto known = testing::ask<cluster::NodeListResponse>((*server)->port(), "Node.List",
                                                                   cluster::NodeListRequest());
        return static_cast<size_t>(known.nodes_size()) == nodes;
    });
    const double cpu = cpu_seconds();
    const int64_t start = mono_now();
    const auto tell = [&] {
        rusage usage{};
        ::getrusage(RUSAGE_SELF, &usage);
        const double seconds = static_cast<double>(mono_now() - start) / 1e9;
        fmt::print(
            "{} run after {:.1f} s: {:.0f}/s, {:.0f} s of CPU, {} MB of memory (the played clients "
            "included)\n",
            started.load(), seconds, static_cast<double>(started) / seconds, cpu_seconds() - cpu,
            usage.ru_maxrss >> 10);
        (void)std::fflush(stdout);
    };
    for (size_t asked = 0; asked < count; asked += kPerJob) {
        sleep_until([&] { return asked < started + kUnderWay; });
        if (asked > 0 && asked % 200'000 == 0) tell();
        auto job = testing::service_job(fmt::format("job-{}", asked),
                                        static_cast<int64_t>(std::min(kPerJob, count - asked)));
        job.mutable_task_groups(0)->mutable_update()->set_max_parallel(0);
        submit(**server, job);
    }
    sleep_until([&] { return started >= count; });
    tell();
    std::_Exit(0);
}

void blocked(int jobs) {
    const auto server = Server::start(testing::options());
    if (!server) abort_with(server.error().message(), __FILE__, __LINE__);
    testing::FakeClient client((*server)->port());
    client.node.mutable_node_resources()->mutable_cpu()->set_cpu_shares(10);  // room for one
    client.register_node();
    for (int i = 0; i <= jobs; ++i) submit(**server, testing::batch_job(fmt::format("job-{}", i), 1));
    const auto settle = [] {
        for (double before = -1; cpu_seconds() - before > 0.005;) {
            before = cpu_seconds();
            std::this_thread::sleep_for(std::chrono::milliseconds(200));
        }
    };
    settle();
    const double cpu = cpu_seconds();
    const int64_t start = mono_now();
    client.report(client.allocs(), "complete");
    client.wait_for_allocs(2);
    settle();
    fmt::print("{} jobs wait: the next is placed after {:.1f} ms, {:.1f} ms of CPU until all is quiet\n",
               jobs, static_cast<double>(client.seen_at().back() - start) / 1e6, (cpu_seconds() - cpu) * 1e3);
}

}  // namespace

int main(int argc, char** argv) {
    log::Options quiet;
    quiet.level = log::Level::Warn;
    log::configure(quiet);
    const bool old = argc == 4 && argv[1] == std::string_view("old-state");
    if (old || (argc == 4 && argv[1] == std::string_view("state"))) {
        const auto made = make_state(std::strtoull(argv[2], nullptr, 10), argv[3],
                                     old ? model::kBaseFeatureLevel : model::kFeatureLevel);
        if (!made) fmt::print(stderr, "{}\n", made.error().message());
        return made ? 0 : 1;
    }
    if (argc == 3 && argv[1] == std::string_view("rise"))
        return make_state(parse_uint(argv[2]).value_or(1), "", model::kFeatureLevel - 1) ? 0 : 1;
    if (argc == 3 && argv[1] == std::string_view("start")) return time_start(argv[2]), 0;
    if (argc == 5 && argv[1] == std::string_view("containers"))
        containers(parse_uint(argv[2]).value_or(1), parse_uint(argv[3]).value_or(1), argv[4]);
    if (argc == 3 && argv[1] == std::string_view("blocked")) {
        blocked(static_cast<int>(parse_uint(argv[2]).value_or(1)));
        return 0;
    }
    auto server = Server::start(testing::options(argc > 1 ? argv[1] : ""));
    if (!server) {
        fmt::print(stderr, "{}\n", server.error().message());
        return 1;
    }
    testing::FakeClient client((*server)->port());
    client.register_node();
    latency(**server, client);
    registers(**server, 1);
    registers(**server, 32);
    run_allocs(**server, client, "one-job", 1, 1000);
    run_allocs(**server, client, "many-jobs", 1000, 1);
    return 0;
}
