// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/job_shape.h"

#include <re2/re2.h>

#include <algorithm>

#include "base/strings.h"

namespace drover::cli::slurm {
namespace {

constexpr int64_t kJobNodesMax = 128;  // larger gangs do not list their members

Result<int64_t> gpu_count(const Options& options, const std::string& name, std::string& model) {
    auto text = to_lower(options.text(name, "none"));
    if (text == "none") return 0;
    std::string type, count;
    if (!RE2::FullMatch(text, R"((?:([\w.+-]+):)?(\d{1,5}))", &type, &count))
        return options.invalid(name, "a count, as in 2 or a100:2");
    if (!type.empty()) model = type;
    return parse_int(count).value_or(1);
}

Status read_gres(const Options& options, Counts& c) {
    const auto text = to_lower(options.text("gres", "none"));
    if (text == "none") return {};
    std::set<std::string> types;
    for (const auto& item : text.empty() ? std::vector<std::string>(1) : split(text, ',')) {
        Counts::Resource one;
        std::string count;
        if (!RE2::FullMatch(item, R"((?:gres[:/])?([a-z][\w.-]*)(?::([\w.+-]+))??(?::(\d{1,5}))?)", &one.type,
                            &one.model, &count) ||
            !types.insert(one.type).second)
            return options.invalid("gres",
                                   "devices of different types, as in gpu:2, gpu:a100:2 or gpu:1,fpga:1");
        one.count = parse_int(count).value_or(1);
        if (one.type == "gpu") {  // Slurm's own name, which --gpus requests too
            c.gpus_per_node = std::max(c.gpus_per_node, one.count);
            if (!one.model.empty()) c.gpu_model = one.model;
        } else if (one.count > 0) {
            c.other_devices.push_back(std::move(one));
        }
    }
    return {};
}

JobShape shape_on(const Counts& c, int64_t nodes) {
    JobShape shape;
    shape.node.gpus = std::max(c.gpus_per_node, divide_up(c.gpus, nodes));
    int64_t tasks = c.tasks;
    if (tasks == 0)
        tasks = nodes * (c.tasks_per_node > 0 ? c.tasks_per_node : c.tasks_per_gpu * shape.node.gpus);
    if (tasks == 0 && c.gpus_per_task > 0) tasks = c.gpus / c.gpus_per_task;
    shape.tasks = spread_tasks(std::max(tasks, nodes), nodes);
    shape.node.gpus = std::max(shape.node.gpus, c.gpus_per_task * shape.tasks[0]);
    if (shape.node.gpus == 0 && c.tasks_per_gpu > 0)
        shape.node.gpus = divide_up(shape.tasks[0], c.tasks_per_gpu);
    constexpr int64_t kMost = 1'000'000;  // beyond any node, and small enough to multiply
    shape.node.gpus = std::min(shape.node.gpus, kMost);
    shape.node.cpus = std::min(kMost, std::max({shape.tasks[0] * std::max<int64_t>(1, c.cpus_per_task),
                                                c.cpus_per_gpu * shape.node.gpus, c.min_cpus}));
    return shape;
}

}  // namespace

Result<Counts> read_counts(const Options& options) {
    Counts c;
    DROVER_TRY(c.nodes, options.count("nodes"));
    DROVER_TRY(c.tasks, options.count("ntasks"));
    DROVER_TRY(c.tasks_per_node, options.count("ntasks-per-node"));
    DROVER_TRY(c.tasks_per_gpu, options.count("ntasks-per-gpu"));
    DROVER_TRY(c.cpus_per_task, options.count("cpus-per-task"));
    DROVER_TRY(c.cpus_per_gpu, options.count("cpus-per-gpu"));
    DROVER_TRY(c.min_cpus, options.count("mincpus"));
    DROVER_TRY(c.gpus, gpu_count(options, "gpus", c.gpu_model));
    DROVER_TRY(c.gpus_per_task, gpu_count(options, "gpus-per-task", c.gpu_model));
    DROVER_TRY(c.gpus_per_node, gpu_count(options, "gpus-per-node", c.gpu_model));
    DROVER_CHECK(read_gres(options, c));
    DROVER_TRY(const auto listed, expand_host_list(options.text("nodelist")));
    if (c.nodes == 0) c.nodes = std::ssize(listed);
    if (c.nodes == 0 && c.tasks_per_node > 0) c.nodes = divide_up(c.tasks, c.tasks_per_node);
    if (c.nodes == 0 && c.gpus_per_node > 0) c.nodes = divide_up(c.gpus, c.gpus_per_node);
    if (c.tasks > 0) c.nodes = std::min(c.nodes, c.tasks);
    if (c.tasks_per_node > 0 && c.tasks > c.nodes * c.tasks_per_node)
        return make_error(Code::InvalidArgument, "{} tasks do not fit on {} nodes with --ntasks-per-node={}",
                          c.tasks, c.nodes, c.tasks_per_node);
    return c;
}

Result<JobShape> shape_job(const Counts& counts, std::span<const NodeSize> available) {
    if (counts.nodes > kJobNodesMax)
        return make_error(Code::InvalidArgument,
                          "the job needs {} nodes, expected at most {}: use `drover submit -nodes`",
                          counts.nodes, kJobNodesMax);
    if (counts.nodes > 0) return shape_on(counts, counts.nodes);
    for (int64_t nodes = 1; nodes <= std::min(kJobNodesMax, counts.tasks > 0 ? counts.tasks : counts.gpus);
         ++nodes) {
        auto shape = shape_on(counts, nodes);
        if (std::ranges::count_if(available, [&](const NodeSize& one) { return one.holds(shape.node); }) >=
            nodes)
            return shape;
    }
    return shape_on(counts, 1);
}

Result<Topology> read_topology(const Options& options, int64_t nodes) {
    DROVER_TRY(const int64_t segment, options.count("segment"));
    if (segment > 1 && segment != nodes)
        return options.invalid("segment", fmt::format("the number of nodes, {}, or 1: a job cannot have "
                                                      "several segments",
                                                      nodes));
    return Topology{segment > 1 ? "attr.gpu.nvlink_domain" : "", options.has("switches") ? "meta.rack" : ""};
}

std::vector<int64_t> spread_tasks(int64_t tasks, int64_t nodes) {
    std::vector<int64_t> counts(static_cast<size_t>(nodes), tasks / nodes);
    for (size_t node = 0; node < static_cast<size_t>(tasks % nodes); ++node) ++counts[node];
    return counts;
}

std::string format_node_counts(const std::vector<int64_t>& counts) {
    std::vector<std::string> parts;
    for (auto first = counts.begin(), end = first; first != counts.end(); first = end) {
        end = std::find_if(first, counts.end(), [&](int64_t count) { return count != *first; });
        parts.push_back(end - first == 1 ? std::to_string(*first)
                                         : fmt::format("{}(x{})", *first, end - first));
    }
    return join(parts, ",");
}

}  // namespace drover::cli::slurm
