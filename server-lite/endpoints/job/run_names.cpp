// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/run_names.h"

#include <set>

#include "base/strings.h"
#include "server-lite/runs/runs.h"

namespace drover::server {
namespace {

// Includes the runs whose jobs have been garbage-collected.
std::set<std::string> run_ids_with_prefix(const State& state, const std::string& ns,
                                          const std::string& prefix) {
    std::set<std::string> ids;
    state.jobs.scan_prefix(pair_key(ns, prefix), [&](std::string_view, const JobPtr& job) {
        if (is_run(*job)) ids.insert(job->id());
    });
    state.runs.scan_prefix(pair_key(ns, ""), [&](std::string_view, const RowPtr<Runs>& record) {
        if (record->job_id().starts_with(prefix)) ids.insert(record->job_id());
    });
    return ids;
}

}  // namespace

std::string run_id_by_number(const State& state, const std::string& ns, const std::string& name) {
    const uint64_t number = parse_uint(name).value_or(0);
    std::string id = name;
    if (number == 0 || state.job(ns, name) || latest_run_record(state, ns, name)) return id;
    state.jobs.scan_prefix(pair_key(ns, ""), [&](std::string_view, const JobPtr& job) {
        if (job->run_number() == number) id = job->id();
    });
    state.runs.scan_prefix(pair_key(ns, ""), [&](std::string_view, const RowPtr<Runs>& record) {
        if (record->number() == number && !state.job(ns, record->job_id()) &&
            latest_run_record(state, ns, record->job_id()) == record)
            id = record->job_id();
    });
    return id;
}

Result<std::string> resolve_run_id(const State& state, const std::string& ns, const std::string& name) {
    constexpr size_t kRivalsShownMax = 5;
    auto numbered = run_id_by_number(state, ns, name);
    if (numbered == name) return numbered;
    const auto matches = run_ids_with_prefix(state, ns, name);
    const auto submitted_as = name + "-";  // `submit` appends a random suffix
    std::vector<std::string> rivals;
    for (const auto& id : matches)
        if (id != numbered && (matches.size() == 1 || id.starts_with(submitted_as)) &&
            rivals.size() < kRivalsShownMax)
            rivals.push_back(fmt::format("{:?}", id));
    if (rivals.empty()) return numbered;
    return make_error(
        Code::InvalidArgument,
        "{} is both the number of run {:?} and a prefix of {}: give the ID of the one that you mean", name,
        numbered, join(rivals, ", "));
}

}  // namespace drover::server
