// SPDX-License-Identifier: Apache-2.0
// Runs the replays of `drover sim` and reports their CPU time. It links only the scheduler's libraries, so it
// rebuilds quickly when a policy is being tuned or profiled.
#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "model/json/json.h"
#include "simulator/replay/replay.h"

using namespace drover;
using namespace drover::server::replay;

namespace {

Status bench_fill(Setup& setup, const std::vector<std::string>& args) {
    DROVER_TRY(const auto node_csv, read_file(args[1]));
    DROVER_TRY(const auto task_csv, read_file(args[2]));
    DROVER_TRY(setup.nodes, parse_nodes(node_csv));
    DROVER_TRY(const auto tasks, parse_tasks(task_csv));
    setup.seed = parse_uint(args[3]).value_or(1);
    DROVER_TRY(const auto result, fill_cluster(setup, tasks, 130));
    fmt::print("{:.2f} % allocated, {} of {} tasks placed\n", result.steps.back().allocated_percent,
               result.placed, result.steps.size());
    return {};
}

Status bench_trace(Setup& setup, const std::vector<std::string>& args) {
    DROVER_TRY(const auto csv, read_file(args[1]));
    DROVER_TRY(const auto trace, parse_jobs(csv));
    setup.nodes.assign(parse_uint(args[2]).value_or(0),
                       NodeSpec{16'000, 65'536, parse_int(args[3]).value_or(0)});
    DROVER_TRY(const auto result, replay_history(setup, trace.jobs));
    const auto print = [](std::string_view name, const WaitStats& waits) {
        fmt::print("{:8} {:6} jobs  mean {:.2f}  p95 {:.2f}  max {:.2f}\n", name, waits.jobs, waits.mean,
                   waits.p95, waits.max);
    };
    print("all", result.all);
    print("gangs", result.gangs);
    for (const auto& [team, waits] : result.teams) print(team, waits);
    fmt::print("{} never started\n", result.never_started);
    return {};
}

Status bench(const std::vector<std::string>& args) {
    if (args.size() < 4 || args.size() > 5 || (args[0] != "fill" && args[0] != "trace"))
        return Error(Code::InvalidArgument,
                     "usage: trace_bench fill NODES.csv TASKS.csv SEED [SCHEDULER_CONFIG.json]\n"
                     "       trace_bench trace JOBS.csv NODES GPUS [SCHEDULER_CONFIG.json]");
    Setup setup;
    if (args.size() == 5) {
        DROVER_TRY(const auto config, read_file(args[4]));
        DROVER_CHECK(model::json::decode(config, setup.config));
    }
    DROVER_CHECK(args[0] == "fill" ? bench_fill(setup, args) : bench_trace(setup, args));
    fmt::print("{} ms of CPU time\n", thread_cpu_now() / kMillisecond);
    return {};
}

}  // namespace

int main(int argc, char** argv) {
    const auto status = bench({argv + 1, argv + argc});
    if (!status) fmt::print(stderr, "{}\n", status.error().message());
    return status ? 0 : 1;
}
