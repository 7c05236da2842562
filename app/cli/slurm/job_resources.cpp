// SPDX-License-Identifier: Apache-2.0
// A job's nodes, CPUs, GPUs and memory.
#include <re2/re2.h>

#include <numeric>

#include "base/strings.h"
#include "cli/slurm/job_request.h"
#include "cli/slurm/job_shape.h"
#include "cli/submit/run_gpus.h"
#include "model/partitions.h"

namespace drover::cli::slurm {
namespace {

bool wants_all_memory(const Options& options) {
    return RE2::FullMatch(options.text("mem"), "0[a-zA-Z]*");
}

// Returns 0 if the options name no amount.
Result<int64_t> requested_memory_mb(const Options& options, const NodeSize& node, RunSpec& spec) {
    for (const auto& [name, unit, count] : {std::tuple("mem", "NODE", int64_t{1}),
                                            {"mem-per-cpu", "CPU", node.cpus},
                                            {"mem-per-gpu", "GPU", std::max<int64_t>(1, node.gpus)}}) {
        if (!options.has(name) || wants_all_memory(options)) continue;
        const int64_t size_mb = parse_size_mb(options.text(name));
        if (size_mb == 0 || size_mb > INT32_MAX) return options.invalid(name, "a size such as 512M or 32G");
        spec.env[fmt::format("SLURM_MEM_PER_{}", unit)] = std::to_string(size_mb);
        return size_mb * count;
    }
    return 0;
}

std::vector<NodeSize> single_nodes(const NodeOffer& offer) {
    std::vector<NodeSize> nodes;
    for (const auto& size : offer.sizes())
        nodes.insert(nodes.end(), static_cast<size_t>(size.nodes()), {size.cores(), size.gpus()});
    return nodes;
}

// Enlarges `node` for a job that takes whole nodes.
Status size_nodes(const Call& call, JobRequest& job, NodeSize& node) {
    auto& spec = job.spec;
    spec.cores = node.cpus;
    spec.gpus = node.gpus;
    DROVER_TRY(spec.memory_mb, requested_memory_mb(call.options, node, spec));
    const bool is_whole = spec.whole_nodes && job.offer.take_whole_nodes(spec);
    if (is_whole || (spec.whole_nodes && job.offer.take_smallest_whole_node(spec))) {
        node = {spec.cores, spec.gpus};
        // An amount for each CPU or GPU counts for all of the node's, as far as its memory goes.
        DROVER_TRY(const int64_t scaled_mb, requested_memory_mb(call.options, node, spec));
        spec.memory_mb = std::max(spec.memory_mb, std::min(scaled_mb, job.offer.least_memory_mb(spec)));
    }
    if (spec.whole_nodes && !is_whole)
        call.warn(fmt::format(
            "--exclusive finds too few equal nodes, so the job gets {} CPUs and {} GPUs on each, and shares "
            "larger nodes.",
            node.cpus, node.gpus));
    if (spec.on_host) spec.cores = 0;
    if (spec.memory_mb == 0 && wants_all_memory(call.options)) {
        spec.memory_mb = job.offer.least_memory_mb(spec);
        if (spec.memory_mb <= 0) return call.options.invalid("mem", "a size, because no node suits the job");
    }
    if (spec.memory_mb > 0 && !call.options.has("mem-per-cpu") && !call.options.has("mem-per-gpu"))
        spec.env["SLURM_MEM_PER_NODE"] = std::to_string(spec.memory_mb);
    if (spec.memory_mb == 0)
        spec.memory_mb =
            default_memory_mb(model::run_limits_in(job.ns, spec.partition), node.gpus, node.cpus);
    return {};
}

void describe_shape(const Options& options, const JobShape& shape, RunSpec& spec) {
    auto& env = spec.env;
    env["SLURM_NNODES"] = env["SLURM_JOB_NUM_NODES"] = std::to_string(shape.tasks.size());
    env["SLURM_CPUS_ON_NODE"] = std::to_string(shape.node.cpus);
    env["SLURM_JOB_CPUS_PER_NODE"] = format_node_counts(std::vector(shape.tasks.size(), shape.node.cpus));
    env["SLURM_TASKS_PER_NODE"] = format_node_counts(shape.tasks);
    if (shape.tasks[0] > 1 || options.has("ntasks") || options.has("ntasks-per-node"))
        env["SLURM_NTASKS"] = env["SLURM_NPROCS"] =
            std::to_string(std::reduce(shape.tasks.begin(), shape.tasks.end()));
    for (const char* name : {"ntasks-per-node", "cpus-per-task", "cpus-per-gpu", "gpus", "gpus-per-node",
                             "gpus-per-task", "ntasks-per-gpu", "gpu-bind"})
        if (options.has(name)) env["SLURM_" + replace_all(to_upper(name), "-", "_")] = options.text(name);
    if (shape.node.gpus == 0) return;
    env["SLURM_GPUS_ON_NODE"] = std::to_string(shape.node.gpus);
    env["SLURM_JOB_GPUS"] = gpu_indexes(shape.node.gpus);
}

// Refuses a resource that only Slurm sites have, such as lscratch, for which the job would wait for ever.
Status check_generic_resources(const Options& options, const JobRequest& job) {
    const auto types = job.offer.device_types();
    for (const auto& device : job.spec.devices)
        if (types && !std::ranges::contains(*types, device.name))
            return options.invalid("gres",
                                   fmt::format("a device type of this cluster: {}",
                                               types->empty() ? "there is none" : join(*types, ", ")));
    return {};
}

}  // namespace

Status read_resources(const Call& call, JobRequest& job) {
    auto& spec = job.spec;
    const auto& options = call.options;
    DROVER_TRY(auto counts, read_counts(options));
    spec.whole_nodes = options.has("exclusive") && options.text("exclusive").empty();
    if (counts.cpus_per_task == 0 && counts.cpus_per_gpu == 0 && !spec.whole_nodes)
        counts.cpus_per_gpu = model::run_limits_in(job.ns, spec.partition).default_cpus_per_gpu();
    spec.gpu_model = counts.gpu_model;
    spec.gpus = std::max({counts.gpus, counts.gpus_per_node, counts.gpus_per_task, counts.tasks_per_gpu});
    for (const auto& other : counts.other_devices)
        spec.devices.push_back({other.type, other.model, other.count});
    DROVER_TRY(job.offer,
               NodeOffer::read(job.client, job.ns, spec, spec.whole_nodes || wants_all_memory(options)));
    DROVER_CHECK(check_generic_resources(options, job));

    DROVER_TRY(auto shape, shape_job(counts, single_nodes(job.offer)));
    if (options.count("nodes").value_or(0) > counts.nodes)
        call.warn(fmt::format("--nodes is lowered to the number of tasks, {}.", counts.nodes));
    spec.nodes = shape.tasks.size() > 1 ? std::ssize(shape.tasks) : 0;
    if (!spec.image.empty() && (spec.nodes > 0 || (call.command == "srun" && shape.tasks[0] > 1)))
        return Error(
            Code::InvalidArgument,
            "--container-image runs one task on one node. For several nodes, use: drover submit -nodes N "
            "-image IMAGE");
    DROVER_TRY(const auto topology, read_topology(options, std::ssize(shape.tasks)));
    spec.required_topology = topology.required;
    spec.preferred_topology = topology.preferred;
    DROVER_CHECK(size_nodes(call, job, shape.node));
    if (const auto obstacle = job.offer.obstacle(spec); !obstacle.empty())
        call.warn(fmt::format("the job waits until nodes are added or changed: {}.", obstacle));
    require_compute_cards(job.offer, spec);
    spec.disk_mb = parse_size_mb(options.text("tmp", "0"));
    if (spec.disk_mb == 0 && options.text("tmp", "0") != "0")
        return options.invalid("tmp", "a size such as 20G");
    describe_shape(options, shape, spec);
    return {};
}

}  // namespace drover::cli::slurm
