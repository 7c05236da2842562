// SPDX-License-Identifier: Apache-2.0
// Translates --dependency. The servers decide when each one is met.
#include <re2/re2.h>

#include "base/number_list.h"
#include "base/strings.h"
#include "cli/slurm/job_request.h"
#include "cli/slurm/job_rows.h"

namespace drover::cli::slurm {
namespace {

// Finds the run of "12" or "12_3". An element is also named by its own number.
Result<model::JobDependency> dependency_on(const std::string& id, JobRequest& job) {
    const auto parts = split(id, '_');
    DROVER_TRY(const auto runs, list_runs(job.client, {{"numbers", parts[0]}}));
    const auto missing =
        make_error(Code::NotFound, "--dependency: namespace {:?} has no job {}", job.ns.name(), id);
    if (runs.empty()) return missing;
    model::JobDependency dependency;
    dependency.set_job_id(runs[0]->job_id());
    if (const uint64_t offset = parse_uint(parts[0]).value_or(0) - runs[0]->number(); offset > 0)
        dependency.set_index(static_cast<int64_t>(offset));
    if (parts.size() == 1 || parts[1] == "*") return dependency;
    const int64_t value = parse_int(parts[1]).value_or(-1);
    const auto values = parse_number_list(runs[0]->array_values()).value_or(std::vector<int64_t>());
    const auto found = std::ranges::find(values, value);
    if (runs[0]->max_concurrent() == 0 || (!values.empty() && found == values.end())) return missing;
    dependency.set_index(values.empty() ? value : found - values.begin());
    return dependency;
}

Status add_typed_dependency(const std::string& type, const std::string& id, JobRequest& job) {
    static const std::map<std::string, std::string> kConditions = {{"after", "start"},
                                                                   {"afterany", "any"},
                                                                   {"aftercorr", "success"},
                                                                   {"afternotok", "failure"},
                                                                   {"afterok", "success"}};
    DROVER_TRY(auto dependency, dependency_on(id, job));
    dependency.set_after(kConditions.at(type));
    if (type == "aftercorr" && job.spec.array_size > 0 && !dependency.has_index())
        dependency.set_paired(true);
    dependency.set_unless_skipped(type == "afternotok" && job.offer.servers_are_current());
    if (type == "after" || dependency.paired()) DROVER_CHECK(job.offer.require_current_servers(type));
    if (!job.offer.servers_are_current()) dependency.clear_index();  // which waits for all elements
    add_dependency(std::move(dependency), job.spec);
    return {};
}

// Below feature level 5, the job waits for the namesakes that exist now, so simultaneous ones can overlap.
Status add_singleton(JobRequest& job) {
    job.spec.singleton = job.offer.servers_are_current();
    if (job.spec.singleton) return {};
    DROVER_TRY(const auto runs, list_runs(job.client, {{"mine", "true"}, {"unfinished", "true"}}));
    for (const auto& run : runs) {
        if (run->name() != job.spec.name) continue;
        model::JobDependency dependency;
        dependency.set_job_id(run->job_id());
        dependency.set_after("any");
        add_dependency(std::move(dependency), job.spec);
    }
    return {};
}

}  // namespace

Status read_dependencies(const Options& options, JobRequest& job) {
    for (const auto& item : options.list("dependency")) {
        if (item == "singleton") {
            DROVER_CHECK(add_singleton(job));
            continue;
        }
        if (!RE2::FullMatch(item, R"(\d+|after(|ok|notok|any|corr)(:\d+(_\d+|_\*)?)+)"))
            return options.invalid(
                "dependency",
                "singleton, or after, afterok, afternotok, afterany or aftercorr with jobs, as in "
                "afterok:12:13_4, joined with commas and not with ?");
        const auto parts = split(parse_uint(item) ? "afterany:" + item : item, ':');
        for (const auto& id : std::span(parts).subspan(1))
            DROVER_CHECK(add_typed_dependency(parts[0], id, job));
    }
    return {};
}

}  // namespace drover::cli::slurm
