// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/health/plugin_problems.h"

#include "base/uuid.h"
#include "model/status.h"
#include "server-lite/runs/alloc_failure.h"

namespace drover::server {
namespace {

using ReportedProblem = model::NodeReport::PluginProblem;

constexpr int kPluginProblemsPerNodeMax = 64;

cluster::Problem& add_node_warning(ProblemVector& out, const char* kind, const model::Node& node,
                                   std::string_view description, int64_t time) {
    auto& problem = out.emplace_back();
    problem.set_kind(kind);
    problem.set_severity("warning");
    problem.set_subject(node.name());
    problem.set_node_id(node.id());
    problem.set_description(summary_line(description));
    problem.set_time(time);
    return problem;
}

// Returns the kind and the description. The kind is null for one that only a newer client knows.
std::pair<const char*, std::string> describe_plugin_problem(const ReportedProblem& reported,
                                                            const std::string& task) {
    const auto& plugin = reported.plugin();
    switch (reported.kind()) {
        case ReportedProblem::TASK_UNREACHABLE:
            return {"task-unreachable", fmt::format("Driver {} cannot tell whether {} runs.", plugin, task)};
        case ReportedProblem::TASK_NOT_REMOVED:
            return {"task-not-removed",
                    fmt::format("Driver {} has not removed {}. It may still run, and the agent keeps trying.",
                                plugin, task)};
        case ReportedProblem::TASK_ORPHANED:
            return {"task-orphaned",
                    fmt::format("Driver {} has {}, which the agent does not manage.", plugin, task)};
        case ReportedProblem::DEVICE_NOT_RELEASED:
            return {"device-not-released",
                    fmt::format("Plugin {} has not released the devices of {}. The agent keeps trying.",
                                plugin, task)};
        case ReportedProblem::PLUGIN_FAILING:
            return {"plugin-failing",
                    fmt::format("Plugin {} keeps failing. See `drover plugin status`.", plugin)};
        case ReportedProblem::STATISTICS_STALE:
            return {
                "device-statistics-stale",
                fmt::format(
                    "Plugin {0} has stopped reporting the usage of its devices. To restart it, run on the "
                    "node: drover plugin restart {0}",
                    plugin)};
        default:
            return {nullptr, ""};
    }
}

}  // namespace

void add_plugin_problems(const State& state, const model::Node& node, const model::NodeReport& report,
                         const std::function<bool(std::string_view)>& may_read, ProblemVector& out) {
    for (int i = 0; i < std::min(report.plugin_problems_size(), kPluginProblemsPerNodeMax); ++i) {
        const auto& reported = report.plugin_problems(i);
        const auto record = state.alloc(reported.alloc_id());
        const bool known = record && record->brief.node_id == node.id();
        const bool is_failing = reported.kind() == ReportedProblem::PLUGIN_FAILING;
        const auto driver = node.drivers().find(reported.plugin());
        if (is_failing && driver != node.drivers().end() && driver->second.detected() &&
            !driver->second.healthy())
            continue;  // it is one of the node's conditions
        const bool visible = is_failing || may_read(known ? std::string_view(record->brief.ns) : "*");
        std::string task = "a task";
        if (visible)
            task = fmt::format("task {:?} in allocation {}", reported.task(), short_id(reported.alloc_id()));
        if (visible && known) task += fmt::format(" ({}/{})", record->brief.ns, record->brief.job_id);
        auto [kind, description] = describe_plugin_problem(reported, task);
        if (kind == nullptr) continue;
        if (visible && known && reported.kind() == ReportedProblem::TASK_NOT_REMOVED &&
            !record->brief.client_terminal)
            description += fmt::format(" To stop waiting for it, run `drover alloc stop -force {}`.",
                                       short_id(reported.alloc_id()));
        if (visible && !reported.error().empty()) description += " Error: " + reported.error();
        auto& problem = add_node_warning(out, kind, node, description, reported.since());
        if (visible && known) problem.set_alloc_id(std::string(record->brief.id));
    }
}

}  // namespace drover::server
