// SPDX-License-Identifier: Apache-2.0
// Stores an index's result in the log entry that decides it.
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

// The time limit of a lost attempt also passes while its node is off, so that says nothing about a successor.
void ignore_lost_timeouts(std::vector<AllocPtr>& attempts) {
    const auto index_of = [](const AllocPtr& one) { return one->brief.create_index; };
    const uint64_t newest = index_of(std::ranges::max(attempts, {}, index_of));
    std::erase_if(attempts, [&](const AllocPtr& one) {
        return index_of(one) < newest && was_lost(*one) && timed_out(*one);
    });
}

}  // namespace

void StateWriter::put_results(const JobId& id, const RunResults& results) {
    *edit_summary(id).mutable_progress() = results.progress();
    stale_.insert(id);
}

void StateWriter::put_outcome(const JobId& id, const std::string& outcome) {
    rules_->end_run(edit_summary(id), outcome);
}

void StateWriter::record_results() {
    if (!has(s_, Feature::RunResults)) return attempts_.clear();
    for (const auto& [id, changes] : std::exchange(attempts_, {}))
        if (const auto job = s_.job(id.first, id.second); job && is_run(*job) && summary(id))
            record_results(*job, changes);
}

void StateWriter::record_results(const model::Job& job, const AttemptChanges& changes) {
    const JobId id = {job.namespace_(), job.id()};
    const auto* known = summary(id);
    RunResults results(s_, job, known);
    if (!known->has_progress()) return put_results(id, results);  // a new job
    const auto counts = [&](const AllocPtr& record) { return record && is_of_run(job, known, *record); };
    const auto key_of = [&](const AllocRecord& record) {
        return std::pair(std::string(record.alloc.task_group()), results.index_of(record));
    };
    for (const auto& record : changes.placed)
        if (counts(record)) results.add_attempt(*record);
    if (!known->outcome().empty() && changes.placed.empty()) return;  // outcomes are final

    std::map<std::pair<std::string, int64_t>, std::vector<AllocPtr>> attempts;  // of the indexes to decide
    bool has_several = false;
    auto undecided = changes.changed;
    // A sysbatch run that starts on further nodes takes up the successes that were reported after its end.
    if (!known->outcome().empty() && job.type() == model::kJobTypeSysBatch && has(s_, Feature::NodeFaults))
        std::ranges::copy_if(s_.job_allocs(job.namespace_(), job.id()), std::back_inserter(undecided),
                             [](const AllocPtr& one) {
                                 return one->brief.client_terminal &&
                                        attempt_outcome(*one) == model::kRunSucceeded;
                             });
    for (const auto& changed : undecided) {
        const auto record = s_.alloc(changed->brief.id);
        if (!counts(record)) continue;
        const auto number = results.at(record->alloc.task_group(), results.index_of(*record)).attempts();
        if (number == 0) results.add_attempt(*record);  // taken over from an earlier run
        if (!record->brief.client_terminal) continue;
        attempts[key_of(*record)] = {record};
        has_several = has_several || number > 1;
    }
    if (has_several)
        s_.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
            const auto found = attempts.find(key_of(*record));
            if (found != attempts.end() && record != found->second[0] && counts(record))
                found->second.push_back(record);
        });
    for (auto& [index, all] : attempts) {
        // A late report does not revise an index that was cancelled while it waited to be requeued.
        const auto controls = known->controls().groups().find(index.first);
        if (controls != known->controls().groups().end() &&
            !results.at(index.first, index.second).outcome().empty() &&
            std::ranges::binary_search(controls->second.cancelled(), index.second))
            continue;
        // Nor one of a stopped job that has been shown as cancelled while only a lost attempt was left.
        if (job.stop() && was_lost(*all[0]) && all[0]->brief.end_cause != model::END_NONE &&
            std::ranges::all_of(all, [](const AllocPtr& one) { return one->brief.client_terminal; }))
            continue;
        if (has(s_, Feature::NodeFaults)) ignore_lost_timeouts(all);
        results.decide(job, all);
        if (!is_complete(results.at(index.first, index.second).outcome())) continue;
        // A waiting replacement learns of its stop together with the end that it waits for.
        for (const auto& record : all)
            if (!record->brief.terminal() && record->brief.client_status == model::kAllocClientPending)
                change_alloc(*this, record, [&](model::Allocation& alloc) {
                    mark_stopped(*this, alloc, model::STOP_INDEX_FINISHED);
                });
    }
    put_results(id, results);
}

}  // namespace drover::server
