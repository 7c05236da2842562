// SPDX-License-Identifier: Apache-2.0
#include "cli/job/health_view.h"

#include <ranges>

#include "base/host_port.h"
#include "base/strings.h"
#include "cli/framework/error_text.h"
#include "cli/output/terminal_table.h"
#include "model/status.h"

namespace drover::cli {
namespace {

constexpr size_t kLocationsShownMax = 3, kPortsShownMax = 4;

std::string alloc_location(api::Client& client, const model::AllocationListStub& stub) {
    model::Allocation alloc;
    std::vector<std::string> addresses;
    if (client.get_message("/v1/allocation/" + stub.id(), alloc, {{"namespace", stub.namespace_()}})) {
        const auto& ports = alloc.allocated_resources().shared().ports();
        for (const auto& port : ports)
            if (addresses.size() < kPortsShownMax)
                addresses.push_back(join_host_port(port.host_ip(), port.value()) +
                                    (ports.size() > 1 ? fmt::format(" ({})", port.label()) : ""));
    }
    return addresses.empty() ? "on " + stub.node_name()
                             : fmt::format("at {} on {}", join(addresses, " and "), stub.node_name());
}

std::string job_type_cell(const model::JobListStub& job) {
    if (job.parameterized_job()) return "parameterized";
    return job.periodic() ? "periodic" : job.type();
}

}  // namespace

std::optional<model::JobListStub> read_job_health(api::Client& client, const std::string& ns,
                                                  const std::string& job_id) {
    // An exact ID sorts first among prefix matches.
    api::QueryParams query = {{"prefix", job_id}, {"per_page", "1"}, {"health", "true"}};
    if (!ns.empty()) query.emplace_back("namespace", ns);
    auto jobs = get_list<model::JobListStub>(client, "/v1/jobs", query);
    if (!jobs || jobs->empty() || jobs->front().id() != job_id || jobs->front().health().status().empty())
        return std::nullopt;
    return std::move(jobs->front());
}

std::vector<JobProblem> job_problems(const model::JobHealth& health) {
    std::vector<JobProblem> problems;
    problems.reserve(1 + health.waits().size());
    if (!health.description().empty())
        problems.push_back({"", health.description(), health.alloc_id(), health.task()});
    for (const auto& wait : health.waits())
        problems.push_back({wait.kind(), wait.description(), wait.alloc_id(), ""});
    return problems;
}

std::string problems_with_advice(const std::vector<JobProblem>& problems, size_t width) {
    if (problems.empty()) return "";
    const auto advice = job_problem_advice(problems.front().description);
    std::string text;
    for (const auto& problem : problems) {
        // That wait suggests an immediate retry, which would only repeat a mistake in the job.
        if (advice.empty() || problem.kind != "reschedule-waiting") text += "\n" + problem.description;
    }
    if (!advice.empty()) text += fmt::format("\n{}", advice);
    return wrap_text(text, 0, width);
}

std::string health_word(const model::JobListStub& job) {
    const auto& health = job.health();
    if (!health.outcome().empty()) return health.outcome();
    // An array that runs some of its indexes while the others wait for their turn is working as intended.
    const bool only_queues = job.type() == model::kJobTypeBatch && health.status() == "degraded" &&
                             health.running() > 0 &&
                             health.failed() + health.unknown() + health.unhealthy() == 0;
    if (health.status() == "waiting" && health.unknown() > 0 && health.queued() == 0) return "unreachable";
    return only_queues ? "running" : health.status();
}

std::string running_of_desired(const model::JobHealth& health) {
    if (health.desired() == 0 || !health.outcome().empty()) return "-";
    return fmt::format("{}/{}", health.running(), health.desired() - health.complete());
}

std::string job_health_table(const Streams& io, const std::vector<model::JobListStub>& jobs,
                             bool with_namespace) {
    std::vector<Row> rows = {{"ID", "Type", "Health", "Running", "Submitted"}};
    if (with_namespace) rows[0].insert(rows[0].begin() + 1, "Namespace");
    std::vector<std::string> causes;
    for (const auto& job : jobs) {
        const auto problems = job_problems(job.health());
        causes.push_back(problems.empty() ? "" : problems.front().description);
        rows.push_back({job.id(), job_type_cell(job), health_word(job), running_of_desired(job.health()),
                        relative_time(job.submit_time(), io.clock())});
        if (with_namespace) rows.back().insert(rows.back().begin() + 1, job.namespace_());
    }
    return terminal_table(std::move(rows), io.width(), {"Submitted", "Type"}, causes);
}

std::string job_location(api::Client& client, const std::string& ns, const std::string& job_id) {
    auto allocs =
        get_list<model::AllocationListStub>(client, job_path(job_id, "/allocations"), {{"namespace", ns}});
    if (!allocs) return "";
    std::erase_if(*allocs, [](const auto& alloc) {
        return alloc.client_status() != model::kAllocClientRunning ||
               alloc.desired_status() != model::kAllocDesiredRun;
    });
    std::ranges::sort(*allocs, {}, &model::AllocationListStub::name);
    const bool has_several_groups = std::ranges::any_of(
        *allocs, [&](const auto& alloc) { return alloc.task_group() != allocs->front().task_group(); });
    std::vector<std::string> places;
    for (const auto& alloc : *allocs | std::views::take(kLocationsShownMax))
        places.push_back(alloc_location(client, alloc) +
                         (has_several_groups ? fmt::format(" (group {})", alloc.task_group()) : ""));
    if (allocs->size() > places.size())
        places.push_back(fmt::format("and {} more", allocs->size() - places.size()));
    return join(places, ", ");
}

}  // namespace drover::cli
