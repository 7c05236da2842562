// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runs/derived_results.h"

#include "model/gang_lifecycle.h"
#include "model/gangs.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"

namespace drover::server::legacy {
namespace {

// Gives a sysbatch group one slot for each node that has a current allocation.
RunSlots slots_from_allocs(const RunInput& in) {
    const bool per_node = model::runs_on_every_node(in.job.type());
    RunSlots all;
    for (const auto& group : in.job.task_groups())
        all[group.name()].resize(per_node ? 0 : static_cast<size_t>(group.count()));
    std::map<std::pair<std::string_view, std::string_view>, int64_t> by_node;
    in.state.allocs.each_in(Allocs::ByJob, Jobs::key(in.job), [&](const AllocPtr& record) {
        const auto& brief = record->brief;
        const auto group = all.find(record->alloc.task_group());
        if (group == all.end() || record->job->create_index() != in.job.create_index()) return;
        auto& slots = group->second;
        const bool current = is_of_latest_version(in.job, *record) || !brief.client_terminal;
        if (per_node && !current) return;
        int64_t index = model::runs_on_every_node(record->job->type()) ? -1 : model::alloc_index(brief.name);
        if (per_node) {
            index = by_node.try_emplace({group->first, brief.node_id}, std::ssize(slots)).first->second;
            if (index == std::ssize(slots)) slots.emplace_back();
        }
        if (index >= 0 && index < std::ssize(slots))
            add_to_slot(slots[static_cast<size_t>(index)], record, current);
    });
    return all;
}

void judge_by_latest(const RunInput& in, const model::TaskGroup& group, int64_t index, RunSlot& slot) {
    slot.status = idle_status(in, group, index);
    if (!slot.latest) return;
    const bool over = slot.latest->brief.client_terminal;
    const auto outcome = over ? attempt_outcome(*slot.latest) : std::string_view();
    describe_attempt(in, group, outcome, WithUsage::No, slot);
    if (outcome == model::kRunSucceeded) slot.exit_code = 0;
    if (!over && !in.options.purged) slot.status = model::kRunRunning;
    if (over && !awaited_another_attempt(in, slot, group, outcome)) slot.status = outcome;
}

}  // namespace

RunResults derive_results(const State& state, const model::Job& job, const model::JobSummary* summary) {
    RunResults results{model::RunProgress()};
    const auto stopped =
        job.stop() ? state.job_version(job.namespace_(), job.id(), job.version() - 1) : nullptr;
    for (const auto& one : job.task_groups()) results.restart(stopped ? *stopped : job, one.name());
    std::map<std::pair<std::string_view, int64_t>, std::vector<AllocPtr>> attempts;
    for (const auto& record : state.job_allocs(job.namespace_(), job.id())) {
        const auto name = record->alloc.task_group();
        if (record->job->create_index() != job.create_index() || !model::find_group(job, name)) continue;
        const bool current = is_of_latest_version(job, *record);
        if (current || !model::runs_on_every_node(job.type())) results.add_attempt(*record);
        const int64_t index = results.index_of(*record);
        // An update of an array may not have reached all of its allocations.
        const bool outdated =
            !current && !record->brief.client_terminal && keeps_progress(*record->job, job, name);
        if (outdated)
            results.edit(name, index, index + 1, [&](IndexResult& of) {
                of.set_since(std::min(of.since(), record->job->job_modify_index()));
            });
        if (current || outdated) attempts[{name, index}].push_back(record);
    }
    for (const auto& [index, all] : attempts) results.decide(job, all);
    if (!summary || summary->outcome().empty()) return results;
    if (const auto record = latest_run_record(state, job.namespace_(), job.id()))
        results.fill_from(job, *record);
    return results;
}

RunSlots judge_slots(const RunInput& in) {
    auto slots = slots_from_allocs(in);
    for (const auto& group : in.job.task_groups())
        for (int64_t index = 0; auto& slot : slots[group.name()]) judge_by_latest(in, group, index++, slot);
    if (!in.ended) return slots;
    for (const auto& [name, members] : rank_gangs(in.job, slots)) {
        const auto cause = gang_cause(model::gang_policy(in.job, name), members);
        for (auto* member : members)
            if (cause == model::kRunSucceeded && member->status != cause) member->exit_code.reset();
        inherit_gang_cause(cause, members);
    }
    return slots;
}

bool completed_all_work(const model::Job& job, const std::vector<AllocPtr>& allocs) {
    const bool per_node = model::runs_on_every_node(job.type());
    std::map<std::pair<std::string_view, std::string_view>, AllocPtr> latest;  // by name and node
    for (const auto& record : allocs) {
        if (record->job->job_modify_index() != job.job_modify_index()) continue;
        auto& slot = latest[{record->brief.name, per_node ? record->brief.node_id : std::string_view()}];
        const auto rank = [](const AllocPtr& one) {
            return std::pair(!one->brief.server_terminal, one->brief.create_index);
        };
        if (!slot || rank(slot) < rank(record)) slot = record;
    }
    int64_t missing = 0;
    for (const auto& group : job.task_groups()) missing += group.count();
    for (const auto& [slot, record] : latest) {
        if (record->brief.client_status != model::kAllocClientComplete || record->brief.server_terminal ||
            timed_out(*record))
            return false;
        --missing;
    }
    return missing <= 0 || (per_node && !latest.empty());
}

}  // namespace drover::server::legacy
