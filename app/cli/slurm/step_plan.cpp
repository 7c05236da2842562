// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/step_plan.h"

#include <fcntl.h>
#include <re2/re2.h>

#include "base/strings.h"

namespace drover::cli::slurm {
namespace {

bool lock_bytes(const UniqueFd& file, int command, int16_t type, int64_t first, int64_t count) {
    struct flock lock {};
    lock.l_type = type;
    lock.l_start = first;
    lock.l_len = count;
    return ::fcntl(file.get(), command, &lock) == 0;
}

Status choose_candidates(const Options& options, StepRequest& request) {
    DROVER_TRY(const auto listed, expand_host_list(options.text("nodelist")));
    DROVER_TRY(const auto excluded, expand_host_list(options.text("exclude")));
    const auto& names = request.job_nodes;
    for (const auto& name : listed)
        if (std::ranges::count(names, name) == 0)
            return options.invalid("nodelist", "some of the job's nodes: " + join(names, ","));
    const auto first = parse_uint(options.text("relative", "0"));
    if (!first) return options.invalid("relative", "the position of one of the job's nodes");
    for (size_t at = *first; at < names.size(); ++at)
        if ((listed.empty() || std::ranges::count(listed, names[at]) > 0) &&
            std::ranges::count(excluded, names[at]) == 0)
            request.candidates.push_back(at);
    return {};
}

void read_gpu_binding(std::string binding, StepRequest& request) {
    std::string list;
    int64_t count = 0;
    RE2::Replace(&binding, "^verbose,?", "");
    if (binding == "none") {
        request.sees_all_gpus = true;
    } else if (RE2::FullMatch(binding, R"(single:([1-9]\d{0,4}))", &count)) {
        request.tasks_per_gpu = count;
    } else if (RE2::FullMatch(binding, R"(per_task:([1-9]\d{0,4}))", &count)) {
        request.gpus_per_task = count;
    } else if (RE2::FullMatch(binding, R"(map_gpu:(\d{1,4}(?:,\d{1,4})*))", &list)) {
        for (const auto& item : split(list, ',')) request.gpu_map.push_back(parse_int(item).value_or(0));
    } else {
        request.ignored_binding = binding;
    }
}

}  // namespace

std::vector<int64_t> gpus_of_task(const StepRequest& request, std::vector<int64_t> held, int64_t local) {
    if (request.sees_all_gpus || request.node.gpus == 0) return held;
    if (const int64_t each = request.gpus_per_task; each > 0 && request.gpu_map.empty())
        return {held.begin() + local * each, held.begin() + (local + 1) * each};
    if (request.gpu_map.empty() && request.tasks_per_gpu == 0) return held;
    const int64_t at = request.gpu_map.empty()
                           ? local / request.tasks_per_gpu
                           : request.gpu_map[static_cast<size_t>(local) % request.gpu_map.size()];
    return {held.empty() ? at % request.node.gpus : held[static_cast<size_t>(at) % held.size()]};
}

Result<StepRequest> read_step_request(const Options& options, init::Entries job, init::Entries env) {
    const auto number = [](const std::string& text) {
        return std::clamp<int64_t>(parse_int(text.substr(text.rfind(':') + 1)).value_or(0), 0, 100'000);
    };
    StepRequest request;
    request.job_nodes = split(job["SLURM_JOB_NODELIST"], ',');
    request.node = {number(job["SLURM_CPUS_ON_NODE"]), number(job["SLURM_GPUS_ON_NODE"])};
    DROVER_CHECK(choose_candidates(options, request));
    DROVER_TRY(auto counts, read_counts(options));
    const int64_t available = std::ssize(request.candidates);
    if (counts.nodes == 0) counts.nodes = counts.tasks > 0 ? std::min(counts.tasks, available) : available;
    if (counts.nodes == 0 || counts.nodes > available)
        return make_error(Code::InvalidArgument, "the step needs {} nodes, but can use only {} of the job's",
                          std::max<int64_t>(1, counts.nodes), available);
    if (counts.tasks == 0) counts.tasks = counts.nodes * counts.tasks_per_node;
    if (counts.tasks == 0)
        counts.tasks = counts.nodes == std::ssize(request.job_nodes)
                           ? number(env["SLURM_NTASKS"])
                           : counts.nodes * number(env["SLURM_NTASKS_PER_NODE"]);
    if (counts.tasks == 0) counts.tasks = counts.nodes;
    request.tasks = spread_tasks(counts.tasks, std::min(counts.nodes, counts.tasks));
    const int64_t most = request.tasks[0];
    request.cpus_per_task = std::max<int64_t>(
        1, counts.cpus_per_task > 0 ? counts.cpus_per_task
                                    : std::min(number(env["SLURM_CPUS_PER_TASK"]), request.node.cpus / most));
    request.gpus_per_node = std::max(counts.gpus_per_node, divide_up(counts.gpus, counts.nodes));
    request.gpus_per_task = counts.gpus_per_task > 0 || request.gpus_per_node > 0
                                ? counts.gpus_per_task
                                : number(env["SLURM_GPUS_PER_TASK"]);
    request.tasks_per_gpu =
        counts.tasks_per_gpu > 0 ? counts.tasks_per_gpu : number(env["SLURM_NTASKS_PER_GPU"]);
    if (request.tasks_per_gpu > 0 && request.gpus_for(most) == 0)
        request.gpus_per_node = std::min(request.node.gpus, divide_up(most, request.tasks_per_gpu));
    read_gpu_binding(options.text("gpu-bind", env["SLURM_GPU_BIND"]), request);
    // A step inside a step would wait for its parent.
    request.overlaps = options.has("overlap") || options.has("overcommit") || options.has("pty") ||
                       env.contains("SLURM_STEP_ID");
    const NodeSize needed{options.has("overcommit") ? 0 : most * request.cpus_per_task,
                          request.gpus_for(most)};
    if (request.node.holds(needed)) return request;
    return make_error(Code::InvalidArgument,
                      "the step needs {} CPUs and {} GPUs on a node, but the job has {} and {}", needed.cpus,
                      needed.gpus, request.node.cpus, request.node.gpus);
}

// Byte 0 serializes the planning. Each node's CPUs and GPUs follow. The content is the next step's ID.
Result<StepPlan> plan_step(const StepRequest& request, const std::string& lock_path) {
    StepPlan plan;
    plan.locks.reset(::open(lock_path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    if (!plan.locks || !lock_bytes(plan.locks, F_OFD_SETLKW, F_WRLCK, 0, 1))
        return Error::from_errno(lock_path);
    const auto take = [&](int64_t first, int64_t total, int64_t wanted) {
        std::vector<int64_t> taken;
        for (int64_t at = 0; at < total && std::ssize(taken) < wanted; ++at)
            if (request.overlaps || lock_bytes(plan.locks, F_OFD_SETLK, F_WRLCK, first + at, 1))
                taken.push_back(at);
        return taken;
    };
    const auto& node = request.node;
    for (const size_t position : request.candidates) {
        if (plan.nodes.size() == request.tasks.size()) break;
        const int64_t tasks = request.tasks[plan.nodes.size()],
                      cpus = std::min(node.cpus, tasks * request.cpus_per_task);
        const int64_t first = 1 + static_cast<int64_t>(position) * (node.cpus + node.gpus);
        auto gpus = take(first + node.cpus, node.gpus, request.gpus_for(tasks));
        if (std::ssize(gpus) == request.gpus_for(tasks) && std::ssize(take(first, node.cpus, cpus)) == cpus)
            plan.nodes.push_back({position, tasks, std::move(gpus)});
        else
            lock_bytes(plan.locks, F_OFD_SETLK, F_UNLCK, first, node.cpus + node.gpus);
    }
    if (plan.nodes.size() < request.tasks.size()) return StepPlan();
    if (::pread(plan.locks.get(), &plan.id, sizeof plan.id, 0) < 0) return Error::from_errno(lock_path);
    if (const int64_t next = plan.id + 1; ::pwrite(plan.locks.get(), &next, sizeof next, 0) < 0)
        return Error::from_errno(lock_path);
    lock_bytes(plan.locks, F_OFD_SETLK, F_UNLCK, 0, 1);
    return plan;
}

}  // namespace drover::cli::slurm
