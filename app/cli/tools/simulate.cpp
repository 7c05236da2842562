// SPDX-License-Identifier: Apache-2.0
// `sim`: runs job files on the real server with simulated nodes and time, or replays a trace.
#include <deque>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/job_file.h"
#include "cli/output/format.h"
#include "cli/output/show.h"
#include "cli/tools/replay_command.h"
#include "jobspec/agent_config.h"
#include "model/sorted_map.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/namespaces.pb.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::cli {
namespace {

namespace sim = server::sim;

constexpr int64_t kSimulatedCoreMhz = 3000;
constexpr int64_t kSimulatedRacks = 50;
constexpr int64_t kSimulatedRepair = 30 * kMinute;
constexpr int64_t kSimulatedDay = 24 * kHour;

// Checks that there is one workload, and no flag that it would ignore.
Status check_sim_mode(const Invocation& in) {
    const std::map<std::string_view, std::set<std::string_view>> flags_by_mode = {
        {"jobs", {"for", "batch-time", "failures", "var", "var-file"}},
        {"task-file", {"node-file", "plot", "scheduler-algorithm", "fill"}},
        {"trace", {"node-file", "plot", "scheduler-algorithm", "batch-queue-order", "weight", "quota"}}};
    std::string_view mode;
    for (const auto& [name, flags] : flags_by_mode) {
        if (!in.given(name)) continue;
        if (!mode.empty())
            return make_error(Code::InvalidArgument, "-{} and -{} both name a workload: remove one", mode,
                              name);
        mode = name;
    }
    if (mode.empty() || in.text(mode).empty())
        return Error(Code::InvalidArgument, "the workload is missing: set -jobs, -trace or -task-file");
    for (const auto& [name, flags] : flags_by_mode)
        for (const auto flag : flags)
            if (in.given(flag) && !flags_by_mode.at(mode).contains(flag))
                return make_error(Code::InvalidArgument, "-{} works with -{}, not with -{}", flag, name,
                                  mode);
    return {};
}

Status check_sim_flags(const Invocation& in) {
    const std::tuple<std::string_view, int64_t, int64_t> ranges[] = {
        {"nodes", 1, 100'000}, {"cores", 1, 1024}, {"memory", 1, 1 << 26},
        {"gpus", 0, 64},       {"fill", 1, 1000},  {"failures", 0, 100'000}};
    for (const auto& [flag, least, most] : ranges)
        if (in.number(flag) < least || in.number(flag) > most)
            return make_error(Code::InvalidArgument, "-{} is {}: expected {} to {}", flag, in.number(flag),
                              least, most);
    for (const auto* flag : {"for", "batch-time"})
        if (in.number(flag) < kSecond || in.number(flag) > 365 * kSimulatedDay)
            return make_error(Code::InvalidArgument, "-{} is {}: expected 1s to 8760h", flag, in.text(flag));
    return check_sim_mode(in);
}

// Moves each job behind those that it depends on. Leaves cycles for the server to reject.
void order_by_dependencies(std::vector<model::Job>& jobs) {
    for (auto rest = jobs.begin(); rest != jobs.end(); ++rest) {
        const auto ready = std::find_if(rest, jobs.end(), [&](const model::Job& job) {
            return std::ranges::all_of(job.dependencies(), [&](const auto& dependency) {
                return std::ranges::find(rest, jobs.end(), dependency.job_id(), &model::Job::id) ==
                       jobs.end();
            });
        });
        if (ready == jobs.end()) return;
        std::rotate(rest, ready, ready + 1);
    }
}

Result<std::vector<model::Job>> read_sim_jobs(Invocation& in) {
    DROVER_TRY(auto names, list_dir(in.text("jobs")));
    std::ranges::sort(names);
    std::vector<model::Job> jobs;
    for (const auto& name : names) {
        if (!(in.on("json") ? name.ends_with(".json") : name.ends_with(".hcl") || name.ends_with(".nomad")))
            continue;
        model::JobSubmission unused;
        auto& job = jobs.emplace_back();
        DROVER_CHECK(read_job_file(in, join_path(in.text("jobs"), name), job, unused));
        job.clear_region();
        job.clear_multiregion();
        job.clear_node_pool();
    }
    if (jobs.empty())
        return make_error(Code::NotFound, "{} has no job files: expected names that end in {}",
                          in.text("jobs"), in.on("json") ? ".json" : ".hcl or .nomad");
    order_by_dependencies(jobs);
    return jobs;
}

// Gives every node all drivers that the jobs use, and assigns nodes to the jobs' datacenters round-robin.
std::vector<model::Node> nodes_for(const Invocation& in, server::Runtime& runtime,
                                   const std::vector<model::Job>& jobs) {
    std::set<std::string> drivers, named;
    for (const auto& job : jobs) {
        for (const auto& datacenter : job.datacenters())
            if (datacenter != "*") named.insert(replace_all(datacenter, "*", ""));
        for (const auto& group : job.task_groups())
            for (const auto& task : group.tasks()) drivers.insert(task.driver());
    }
    const std::vector<std::string> datacenters(named.begin(), named.end());
    std::vector<model::Node> nodes;
    for (int64_t i = 0; i < in.number("nodes"); ++i) {
        auto node = sim::simulated_node(runtime, fmt::format("node-{}", i), in.number("cores"),
                                        kSimulatedCoreMhz, in.number("memory"));
        sim::add_simulated_gpus(node, in.number("gpus"));
        for (const auto& driver : drivers) sim::add_simulated_driver(node, driver);
        if (!datacenters.empty()) node.set_datacenter(datacenters[nodes.size() % datacenters.size()]);
        (*node.mutable_meta())["rack"] = fmt::format("r{}", i % kSimulatedRacks);
        nodes.push_back(std::move(node));
    }
    return nodes;
}

Status submit_sim_job(sim::Servers& servers, const model::Job& job) {
    if (!job.namespace_().empty() && !servers.state()->namespaces.get(job.namespace_())) {
        cluster::PutNamespaceRequest request;
        request.mutable_namespace_()->set_name(job.namespace_());
        DROVER_CHECK(servers.call_sync<cluster::WriteMeta>("Namespaces.Put", std::move(request)));
    }
    cluster::JobRegisterRequest request;
    *request.mutable_job() = job;
    request.mutable_write()->set_namespace_(job.namespace_());
    const auto response = servers.call_sync<cluster::JobRegisterResponse>("Job.Register", std::move(request));
    if (!response)
        return make_error(response.error().code(), "job {:?}: {}", job.id(), response.error().message());
    return {};
}

// Samples job and resource statistics during the simulation. Child jobs count towards their parent.
class SimulationStats {
 public:
    void sample(const server::State& state, int64_t time, int64_t step) {
        for (auto& [id, job] : jobs_) job.running = job.waiting = 0;
        state.summaries.each([&](std::string_view, const server::SummaryPtr& summary) {
            const auto stored = state.job(summary->namespace_(), summary->job_id());
            if (!stored) return;
            auto& job = jobs_[{stored->namespace_(),
                               stored->parent_id().empty() ? stored->id() : stored->parent_id()}];
            job.type = stored->type();
            for (const auto& [name, group] : summary->summary()) {
                job.running += group.running();
                job.waiting += group.queued() + group.starting();
            }
        });
        for (auto& [id, job] : jobs_) {
            job.most = std::max(job.most, job.running);
            if (job.waiting > 0) job.short_for += step;
            if (job.waiting == 0 && job.running > 0 && !job.ready_after) job.ready_after = time;
        }
        Use use;
        state.usage.each([&](std::string_view, const server::UsagePtr& usage) {
            use.nodes += usage->allocs > 0;
            use.cpu += usage->used.cpu;
            use.memory += usage->used.memory_mb;
            use.gpus += std::ssize(usage->devices);
        });
        now_ = use;
        peak_ = {std::max(peak_.nodes, use.nodes), std::max(peak_.cpu, use.cpu),
                 std::max(peak_.memory, use.memory), std::max(peak_.gpus, use.gpus)};
    }

    std::string jobs_table() const {
        std::vector<Row> rows = {
            {"Job", "Type", "Running", "Waiting", "Most Running", "Ready After", "Short For"}};
        for (const auto& [id, job] : jobs_)
            rows.push_back({id.first == "default" ? id.second : id.first + "/" + id.second, job.type,
                            std::to_string(job.running), std::to_string(job.waiting),
                            std::to_string(job.most),
                            job.ready_after ? format_duration(*job.ready_after) : "never",
                            format_duration(job.short_for)});
        return table(rows);
    }

    std::string use_table(const Invocation& in) const {
        std::vector<Row> rows = {{"Resource", "Total", "At The End", "At Most"}};
        const auto add = [&](const char* what, int64_t Use::*part, int64_t each) {
            const int64_t total = each * in.number("nodes");
            const auto share = [&](int64_t used) {
                return fmt::format("{} ({}%)", used, used * 100 / total);
            };
            if (total > 0)
                rows.push_back({what, std::to_string(total), share(now_.*part), share(peak_.*part)});
        };
        add("Nodes in use", &Use::nodes, 1);
        add("CPU (MHz)", &Use::cpu, in.number("cores") * kSimulatedCoreMhz);
        add("Memory (MB)", &Use::memory, in.number("memory"));
        add("GPUs", &Use::gpus, in.number("gpus"));
        return table(rows);
    }

 private:
    struct Job {
        std::string type;
        int64_t running = 0, waiting = 0, most = 0, short_for = 0;
        std::optional<int64_t> ready_after;
    };
    struct Use {
        int64_t nodes = 0, cpu = 0, memory = 0, gpus = 0;
    };
    std::map<server::JobId, Job> jobs_;
    Use now_, peak_;
};

// Prints the jobs that are blocked on capacity. Returns false if there are none.
bool show_blocked_jobs(const Invocation& in, const server::State& state) {
    bool any = false;
    state.evals.each([&](std::string_view, const server::EvalPtr& eval) {
        if (eval->status() != model::kEvalStatusBlocked) return;
        any = true;
        in.io.line(in.io.bold(fmt::format("\nJob {} is waiting for capacity", quoted(eval->job_id()))));
        for (const auto& [group, metrics] : model::sorted(eval->failed_tg_allocs()))
            in.io.line(failed_group_title(group, metrics) + "\n" + metrics_text(metrics, false, "  "));
    });
    return any;
}

Result<int> run_simulation(Invocation& in) {
    DROVER_CHECK(check_sim_flags(in));
    if (!in.given("jobs")) return run_replay(in);
    DROVER_TRY(const auto jobs, read_sim_jobs(in));
    log::set_level(log::Level::Error);
    server::SimulatedRuntime runtime(static_cast<uint64_t>(in.number("seed")));
    const auto timers = runtime.timers();
    server::ServerOptions options;
    options.config = std::make_shared<agentconfig::AgentConfig>(jobspec::default_agent_config());
    DROVER_TRY(const auto servers, sim::Servers::start(runtime, std::move(options), 1));
    const sim::Environment environment{
        .runtime = runtime, .timers = *timers, .cluster = *servers, .batch_time = in.number("batch-time")};
    std::deque<sim::Machine> machines;
    for (auto& node : nodes_for(in, runtime, jobs))
        machines.emplace_back(environment, std::move(node)).power_on();
    while (servers->state()->nodes.size() < machines.size()) runtime.run_for(kSecond);
    for (const auto& job : jobs) DROVER_CHECK(submit_sim_job(*servers, job));

    const int64_t length = in.number("for"),
                  failures = length / kSecond * in.number("failures") / (kSimulatedDay / kSecond);
    for (int64_t i = 0; i < failures; ++i) {
        auto& machine = machines[runtime.random() % machines.size()];
        const auto at = static_cast<int64_t>(runtime.random() % static_cast<uint64_t>(length));
        runtime.after(at, [&machine] { machine.power_off(); });
        runtime.after(at + kSimulatedRepair, [&machine] { machine.power_on(); });
    }
    SimulationStats stats;
    for (int64_t time = 0; time < length;) {
        const int64_t step = std::min(time < kMinute ? kSecond : 10 * kSecond, length - time);
        runtime.run_for(step);
        time += step;
        stats.sample(*servers->state(), time, step);
        if (in.io.err_is_terminal && time % kMinute == 0)
            in.io.err(
                fmt::format("\r\033[KSimulated {} of {}", format_duration(time), format_duration(length)));
    }
    if (in.io.err_is_terminal) in.io.err("\r\033[K");
    in.io.line(in.io.bold(fmt::format("After {} on {} node{}, with {} node failure{}",
                                      format_duration(length), machines.size(),
                                      machines.size() == 1 ? "" : "s", failures, failures == 1 ? "" : "s")));
    in.io.line(stats.jobs_table() + "\n\n" + stats.use_table(in));
    return show_blocked_jobs(in, *servers->state()) ? kExitSimNoCapacity : kExitOk;
}

int simulate(Invocation& in) {
    const auto code = run_simulation(in);
    if (!code) in.io.error_line("Error simulating: " + code.error().message());
    return code.value_or(kExitError);
}

std::vector<Flag> sim_flags() {
    auto flags = job_file_flags();
    std::erase_if(flags, [](const Flag& flag) { return flag.name == "json"; });
    return with(
        std::move(flags),
        {{"jobs", kText, "A directory of job files to run."},
         {"trace", kText,
          "A CSV file of jobs to replay: team, submitted_s, duration_s, gpus and optionally limit_s, "
          "priority "
          "and count. The output of `drover runs -csv` and of Slurm's `sacct -P` also works."},
         {"task-file", kText,
          "A CSV file of tasks to fill the cluster with: cpu_milli, memory_mib, num_gpu, gpu_milli and "
          "optionally gpu_spec."},
         {"node-file", kText, "A CSV file of nodes for a replay: cpu_milli, memory_mib, gpu, model."},
         {"nodes", kInt, "The number of nodes.", "10"},
         {"cores", kInt, "The cores per node, at 3000 MHz each.", "16"},
         {"memory", kInt, "The memory per node in MB.", "65536"},
         {"gpus", kInt, "The GPUs per node.", "0"},
         {"for", kDuration, "With -jobs, the length of the simulation.", "1h"},
         {"batch-time", kDuration, "With -jobs, how long each batch task runs.", "10m"},
         {"failures", kInt, "With -jobs, the node failures per day, each lasting 30m.", "0"},
         {"fill", kInt, "With -task-file, the percentage of GPU capacity to request.", "130"},
         {"scheduler-algorithm", kText, "The placement policy of a replay: binpack or spread.", "binpack"},
         {"batch-queue-order", kText, "With -trace, the queue order: fair-share or fifo.", "fair-share"},
         {"weight", FlagKind::List, "With -trace, a team's fair-share weight, as team=number."},
         {"quota", FlagKind::List, "With -trace, a quota file for the team that has the quota's name."},
         {"plot", kText, "An SVG file in which to plot a replay's GPU use and waits."},
         {"json", FlagKind::Bool, "Print a replay's result as JSON. With -jobs, parse the jobs as API JSON."},
         {"seed", kInt, "The random seed for node failures, task order and ties in placement.", "1"}});
}

}  // namespace

std::vector<Command> simulate_commands() {
    return {
        {.name = "sim",
         .synopsis = "Runs job files or replays a trace on a simulated cluster",
         .usage = "[options] (-jobs <directory> | -trace <file> | -task-file <file>)",
         .description =
             "Runs the real scheduler with simulated time and nodes. No agent is needed. With -jobs, "
             "it reports what is placed, how quickly, and the cluster's utilization. With -trace, it reports "
             "how long each team's jobs wait. "
             "Both exit with 2 if a job is still waiting for capacity at the end. With -task-file, it "
             "reports how much of the GPU capacity can be allocated.",
         .general = General::None,
         .flags = sim_flags(),
         .run = simulate},
    };
}

}  // namespace drover::cli
