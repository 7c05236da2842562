// SPDX-License-Identifier: Apache-2.0
// Starts a step's tasks.
#include "cli/slurm/step.h"

#include <fmt/ranges.h>
#include <sys/socket.h>

#include <filesystem>
#include <numeric>
#include <thread>

#include "base/file_pattern.h"
#include "base/strings.h"
#include "cli/framework/own_task.h"
#include "cli/slurm/job_request.h"
#include "cli/slurm/resource_limits.h"
#include "cli/slurm/step_plan.h"

namespace drover::cli::slurm {
namespace {

constexpr std::chrono::milliseconds kStepRetryPause(100);

Result<StepPlan> await_plan(const Call& call, const StepRequest& request) {
    for (bool told = call.options.has("quiet");; std::this_thread::sleep_for(kStepRetryPause)) {
        DROVER_TRY(auto plan, plan_step(request, environment_variable("NOMAD_SECRETS_DIR") + "/.steps"));
        if (!plan.nodes.empty()) return plan;
        if (!std::exchange(told, true))
            call.io.warn_line("srun: waiting for other steps to end; --overlap shares their CPUs and GPUs");
    }
}

// The member may still be starting, or be cut off for a while.
Result<StepChannel> connect_worker(const Call& call, const std::string& node, const std::string& address) {
    const int64_t began = mono_now();
    for (bool told = false;; std::this_thread::sleep_for(kStepRetryPause)) {
        auto channel = [&]() -> Result<StepChannel> {
            DROVER_TRY(auto socket, connect_to_member(address));
            StepChannel opened(std::move(socket));
            DROVER_CHECK(opened.secure(StepChannel::Side::Client, own_step_key()));
            return opened;
        }();
        if (channel || own_step_key().empty() || own_task_is_stopping() || mono_now() > began + 30 * kMinute)
            return std::move(channel).context(node);
        if (mono_now() > began + 30 * kSecond && !std::exchange(told, true))
            call.io.warn_line(fmt::format("srun: waiting for {}: {}", node, channel.error().message()));
    }
}

Result<StepChannel> fork_worker(std::vector<StepNode>& others, StepPlan& plan) {
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0)
        return Error::from_errno("socketpair");
    UniqueFd own(ends[0]), worker(ends[1]);
    const pid_t pid = ::fork();
    if (pid < 0) return Error::from_errno("fork");
    if (pid > 0) return StepChannel(std::move(own));
    own.reset();
    others.clear();
    plan.locks.reset();
    ::setsid();
    serve_step(StepChannel(std::move(worker)));
}

class TaskDescriber {
 public:
    TaskDescriber(const Options& options, const StepRequest& request, const StepPlan& plan,
                  init::Entries& job, std::string limits)
        : options_(options), request_(request), plan_(plan), job_(job), limits_(std::move(limits)) {}

    int64_t tasks_before(size_t node) const {
        return std::reduce(request_.tasks.begin(), request_.tasks.begin() + static_cast<ptrdiff_t>(node));
    }

    init::Entries shared() const {
        auto env = exported_variables(options_, own_environment());
        std::vector<std::string> names(plan_.nodes.size());
        std::ranges::transform(plan_.nodes, names.begin(),
                               [&](const auto& node) { return request_.job_nodes[node.position]; });
        env["SLURM_STEP_ID"] = env["SLURM_STEPID"] = std::to_string(plan_.id);
        env["SLURM_STEP_NODELIST"] = join(names, ",");
        env["SLURM_STEP_NUM_NODES"] = std::to_string(names.size());
        env["SLURM_STEP_NUM_TASKS"] = std::to_string(tasks_before(names.size()));
        env["SLURM_STEP_TASKS_PER_NODE"] = format_node_counts(request_.tasks);
        env["SLURM_LAUNCH_NODE_IPADDR"] =
            job_.contains("DROVER_GANG_LEADER_IP") ? job_["DROVER_GANG_LEADER_IP"] : "127.0.0.1";
        if (options_.has("cpus-per-task")) env["SLURM_CPUS_PER_TASK"] = options_.text("cpus-per-task");
        if (options_.has("ntasks-per-node")) env["SLURM_NTASKS_PER_NODE"] = options_.text("ntasks-per-node");
        env[kTaskDirectory] = directory();
        env[init::kLimitsEntry] = limits_;
        for (const char* name : {"PMI_FD", "PMI_RANK", "PMI_SIZE", "PMIX_NAMESPACE"})
            env.erase(name);  // of an enclosing step
        if (offers_pmi()) {
            env[kTaskPmi] = "1";
            // Without a rank, this makes Open MPI fail and recommend mpirun, instead of starting as rank 0.
            env["PMIX_NAMESPACE"] = "none";
            env.try_emplace("MPIR_CVAR_PMI_VERSION", "1");  // MPICH would not know which of the two to use
            env["PMI_SIZE"] = env["SLURM_STEP_NUM_TASKS"];
        }
        if (options_.has("preserve-env")) return env;
        env["SLURM_NNODES"] = env["SLURM_STEP_NUM_NODES"];
        env["SLURM_NTASKS"] = env["SLURM_NPROCS"] = env["SLURM_STEP_NUM_TASKS"];
        env["SLURM_TASKS_PER_NODE"] = env["SLURM_STEP_TASKS_PER_NODE"];
        return env;
    }

    // Also truncates the task's files.
    init::Entries task(size_t node, int64_t local) const {
        const auto rank = std::to_string(tasks_before(node) + local);
        init::Entries env = {{"SLURM_PROCID", rank},
                             {"SLURM_LOCALID", std::to_string(local)},
                             {"SLURM_NODEID", std::to_string(node)}};
        std::vector<int64_t> ranks(static_cast<size_t>(plan_.nodes[node].tasks));
        std::iota(ranks.begin(), ranks.end(), tasks_before(node));
        env["SLURM_GTIDS"] = fmt::to_string(fmt::join(ranks, ","));
        const auto& gpus = plan_.nodes[node].gpus;
        if (request_.node.gpus > 0)
            env["SLURM_STEP_GPUS"] =
                gpus.empty() ? job_["SLURM_JOB_GPUS"] : fmt::to_string(fmt::join(gpus, ","));
        if (const auto own = gpus_of_task(request_, gpus, local); !own.empty())
            env[kTaskGpus] = fmt::to_string(fmt::join(own, ","));
        if (offers_pmi()) env["PMI_RANK"] = rank;
        env[kTaskInput] = file(options_.text("input"), node, rank);
        env[kTaskOutput] = file(options_.text("output"), node, rank);
        env[kTaskError] = file(options_.text("error", options_.text("output")), node, rank);
        const bool job_appends =
            init::decode_entries(read_own_init_file(init::kSettingsFile)).contains("append");
        if (std::error_code ignored; options_.text("open-mode", job_appends ? "append" : "") != "append")
            for (const char* stream : {kTaskOutput, kTaskError})
                std::filesystem::resize_file(env[stream], 0, ignored);
        return env;
    }

 private:
    bool offers_pmi() const {
        return tasks_before(plan_.nodes.size()) > 1 && options_.text("mpi") != "none" && !options_.has("pty");
    }

    std::filesystem::path directory() const {
        std::error_code ignored;
        return std::filesystem::absolute(options_.text("chdir", "."), ignored);
    }

    // A number selects the one task that uses srun's own stream.
    std::string file(const std::string& pattern, size_t node, const std::string& rank) const {
        if (pattern.empty() || pattern == "all" || pattern == rank) return "";
        if (pattern == "none" || parse_uint(pattern)) return "/dev/null";
        const auto step = std::to_string(plan_.id);
        return directory() /
               expand_file_pattern(
                   pattern, {{'A', job_["DROVER_RUN_NUMBER"]},
                             {'a', job_.contains("DROVER_ARRAY_VALUE") ? job_["DROVER_ARRAY_VALUE"] : "0"},
                             {'J', job_["SLURM_JOB_ID"] + "." + step},
                             {'j', job_["SLURM_JOB_ID"]},
                             {'N', request_.job_nodes[plan_.nodes[node].position]},
                             {'n', std::to_string(node)},
                             {'s', step},
                             {'t', rank},
                             {'u', job_["SLURM_JOB_USER"]},
                             {'x', job_["SLURM_JOB_NAME"]}});
    }

    const Options& options_;
    const StepRequest& request_;
    const StepPlan& plan_;
    init::Entries& job_;
    const std::string limits_;
};

}  // namespace

Result<int> run_step(const Call& call, init::Entries& job) {
    DROVER_CHECK(call.review(true));
    DROVER_TRY(const int64_t time_limit_ns, time_option(call.options));
    DROVER_TRY(const auto request, read_step_request(call.options, job, own_environment()));
    DROVER_TRY(auto limits, propagated_limits(call.options, "ALL"));
    if (!parse_uint(call.options.text("wait", "0")))
        return call.options.invalid("wait", "a number of seconds");
    if (!request.ignored_binding.empty())
        call.warn(fmt::format("--gpu-bind={} is ignored: expected none, single, per_task or map_gpu.",
                              request.ignored_binding));
    DROVER_TRY(auto plan, await_plan(call, request));
    const TaskDescriber describer(call.options, request, plan, job, std::move(limits));
    const size_t own = parse_uint(job["DROVER_GANG_RANK"]).value_or(0);
    if (call.options.has("pty")) {
        if (plan.nodes[0].position != own)
            return Error(Code::InvalidArgument,
                         "--pty works only on this node. From outside the job, use: srun --jobid JOB -w NODE "
                         "--pty bash");
        auto task = describer.task(0, 0);
        task.merge(describer.shared());
        exec_task(call.args, std::move(task));
    }
    if (own != 0 && plan.nodes[0].position == 0)
        return Error(Code::InvalidArgument,
                     "only the job's first node can start tasks there: add --nodelist");
    const auto addresses = split(job["DROVER_GANG_ADDRS_rendezvous"], ',');
    const auto shared = init::encode_entries(describer.shared());
    std::vector<StepNode> nodes;
    for (size_t at = 0; at < plan.nodes.size(); ++at) {
        const size_t position = plan.nodes[at].position;
        const auto& name = request.job_nodes[position];
        DROVER_TRY(auto channel, position == own ? fork_worker(nodes, plan)
                                                 : connect_worker(call, name, addresses.at(position)));
        for (const auto& word : call.args) channel.send({FrameType::Argument, 0, word});
        channel.send({FrameType::Environment, 0, shared});
        for (int64_t local = 0; local < plan.nodes[at].tasks; ++local)
            channel.send({FrameType::Task, static_cast<uint32_t>(describer.tasks_before(at) + local),
                          init::encode_entries(describer.task(at, local))});
        channel.send({FrameType::Start});
        nodes.push_back({name, std::move(channel)});
    }
    const int code = relay_step(call, nodes, request.tasks, time_limit_ns);
    // The script must not continue without a node: it could succeed before the servers requeue the job.
    for (size_t at = 0; at < nodes.size(); ++at)
        if (const size_t position = plan.nodes[at].position; position != own && code != 0)
            while (!own_task_is_stopping() && !connect_worker(call, nodes[at].name, addresses.at(position)))
                continue;
    return code;
}

}  // namespace drover::cli::slurm
