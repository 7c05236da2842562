// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runs/run_results.h"

#include <algorithm>

#include "model/gangs.h"
#include "model/interruption.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/derived_results.h"
#include "server-lite/runs/runs.h"

namespace drover::server {

namespace {

using GroupProgress = model::RunProgress::Group;

const GroupProgress& progress_of(const model::RunProgress& progress, std::string_view name) {
    const auto found = std::ranges::find(progress.groups(), name, &GroupProgress::name);
    return found == progress.groups().end() ? GroupProgress::default_instance() : *found;
}

// Returns the position of the range that contains the index, or -1.
int range_position(const GroupProgress& group, int64_t index) {
    const auto& ranges = group.ranges();
    const auto is_before = [](int64_t wanted, const IndexResult& range) { return wanted < range.first(); };
    return static_cast<int>(std::upper_bound(ranges.begin(), ranges.end(), index, is_before) -
                            ranges.begin()) -
           1;
}

// Makes a range begin at the index, and returns its position.
int split_range(GroupProgress& group, int64_t index) {
    const int at = range_position(group, index);
    if (group.ranges(at).first() == index) return at;
    auto& ranges = *group.mutable_ranges();
    (*ranges.Add() = ranges[at]).set_first(index);
    std::rotate(ranges.pointer_begin() + at + 1, ranges.pointer_end() - 1, ranges.pointer_end());
    return at + 1;
}

bool equal_results(const IndexResult& a, const IndexResult& b) {
    return a.outcome() == b.outcome() && a.attempts() == b.attempts() && a.since() == b.since() &&
           a.has_exit_code() == b.has_exit_code() && a.exit_code() == b.exit_code();
}

// Returns the attempt that has completed the index, or null. A later attempt that is already running is left
// to finish, because stopping it could leave its output half written.
const AllocRecord* completing_attempt(const model::Job& job, std::span<const AllocPtr> attempts) {
    const AllocRecord* found = nullptr;
    for (const auto& attempt : attempts) {
        const auto outcome = attempt->brief.client_terminal ? attempt_outcome(*attempt) : "";
        const auto supersedes = [&](const AllocPtr& other) {
            return other->brief.create_index > attempt->brief.create_index &&
                   ((!other->brief.terminal() && other->brief.client_status != model::kAllocClientPending) ||
                    model::recovers_together(job, other->alloc.task_group()));
        };
        if (!is_complete(outcome) || std::ranges::any_of(attempts, supersedes)) continue;
        if (outcome == model::kRunSucceeded) return attempt.get();
        if (!is_duplicate(*attempt)) found = attempt.get();
    }
    return found;
}

// Returns the newest attempt once all have ended, unless the job wants a successor whatever its outcome.
const AllocRecord* last_attempt(const model::Job& job, std::span<const AllocPtr> attempts) {
    const AllocRecord* last = nullptr;
    for (const auto& attempt : attempts) {
        if (!attempt->brief.client_terminal) return nullptr;
        if (!is_duplicate(*attempt) && (!last || last->brief.create_index < attempt->brief.create_index))
            last = attempt.get();
    }
    if (!last || job.stop()) return last;
    const auto reason = last->brief.stop_reason;
    if (model::is_interruption(reason) && model::was_interrupted_before_start(*last->alloc)) return nullptr;
    return reason == model::STOP_NOT_NEEDED || reason == model::STOP_UPDATING ||
                   reason == model::STOP_RESCHEDULED
               ? nullptr
               : last;
}

}  // namespace

bool is_of_latest_version(const model::Job& job, const AllocRecord& record) {
    return record.job->create_index() == job.create_index() &&
           record.job->version() + (job.stop() ? 1 : 0) == job.version();
}

bool is_of_run(const model::Job& job, const model::JobSummary* summary, const AllocRecord& record) {
    if (!summary || !summary->has_progress()) return is_of_latest_version(job, record);
    if (record.job->create_index() != job.create_index()) return false;
    const auto& group = progress_of(summary->progress(), record.alloc.task_group());
    const int at = range_position(group, model::alloc_index(record.brief.name));
    return at >= 0 && record.job->job_modify_index() >= group.ranges(at).since();
}

bool is_of_run(const State& state, const model::Job& job, const AllocRecord& record) {
    return is_of_run(job, state.summary(job.namespace_(), job.id()).get(), record);
}

bool is_complete(std::string_view outcome) {
    return outcome == model::kRunSucceeded || outcome == model::kRunTimedOut;
}

bool is_requeued(std::string_view outcome, const model::TaskGroup& group) {
    return (outcome == model::kRunPreempted || outcome == model::kRunInterrupted) &&
           model::allows_requeue(group);
}

RunResults::RunResults(model::RunProgress progress) : progress_(std::move(progress)) {
    for (const auto& one : progress_.groups())
        for (int i = 0; i < one.node_ids_size(); ++i)
            node_indexes_[pair_key(one.name(), one.node_ids(i))] = i;
}

RunResults::RunResults(const State& state, const model::Job& job, const model::JobSummary* summary)
    : RunResults(is_run(job) && !(summary && summary->has_progress())
                     ? legacy::derive_results(state, job, summary)
                     : RunResults(summary ? summary->progress() : model::RunProgress())) {}

void RunResults::fill_from(const model::Job& job, const model::Run& record) {
    if (model::runs_on_every_node(job.type())) return;  // records do not name nodes
    for (const auto& range : record.indexes())
        if (range.attempts() > 0 && model::find_group(job, range.group()))
            edit(range.group(), range.first(), range.last() + 1, [&](IndexResult& result) {
                if (!result.outcome().empty()) return;
                result.set_outcome(range.status());
                result.set_attempts(range.attempts());
                if (range.has_exit_code()) result.set_exit_code(range.exit_code());
            });
}

const GroupProgress& RunResults::group(std::string_view name) const {
    return progress_of(progress_, name);
}

GroupProgress& RunResults::mutable_group(std::string_view name) {
    for (auto& one : *progress_.mutable_groups())
        if (one.name() == name) return one;
    auto& added = *progress_.add_groups();
    added.set_name(std::string(name));
    added.add_ranges();
    return added;
}

int64_t RunResults::size(const model::Job& job, const model::TaskGroup& of) const {
    return model::runs_on_every_node(job.type()) ? group(of.name()).node_ids_size() : of.count();
}

const IndexResult& RunResults::at(std::string_view group_name, int64_t index) const {
    const auto& found = group(group_name);
    const int position = range_position(found, index);
    return position < 0 ? IndexResult::default_instance() : found.ranges(position);
}

int64_t RunResults::count(const model::Job& job, const model::TaskGroup& of, std::string_view outcome) const {
    int64_t total = 0, end = size(job, of);
    const auto& ranges = group(of.name()).ranges();
    for (int i = ranges.size() - 1; i >= 0; --i) {
        const int64_t first = std::min(end, ranges[i].first());
        if (ranges[i].outcome() == outcome) total += end - first;
        end = first;
    }
    return total;
}

int64_t RunResults::index_of(const AllocRecord& record) const {
    return model::runs_on_every_node(record.job->type())
               ? index_of_node(record.alloc.task_group(), record.brief.node_id)
               : model::alloc_index(record.brief.name);
}

int64_t RunResults::index_of_node(std::string_view group_name, std::string_view node_id) const {
    const auto found = node_indexes_.find(pair_key(group_name, node_id));
    return found == node_indexes_.end() ? -1 : found->second;
}

void RunResults::edit(std::string_view group_name, int64_t first, int64_t end,
                      const std::function<void(IndexResult&)>& change) {
    if (first < 0 || first >= end) return;
    auto& edited = mutable_group(group_name);
    auto& ranges = *edited.mutable_ranges();
    const int from = split_range(edited, first), to = end == kAll ? ranges.size() : split_range(edited, end);
    for (int i = from; i < to; ++i) change(ranges[i]);
    for (int i = std::min(to, ranges.size() - 1); i >= std::max(from, 1); --i)
        if (equal_results(ranges[i - 1], ranges[i])) ranges.DeleteSubrange(i, 1);
}

void RunResults::reopen(const model::Job& job, std::string_view group_name, int64_t first, int64_t end) {
    edit(group_name, first, end, [&](IndexResult& result) {
        result.clear_outcome();
        result.clear_exit_code();
        result.set_since(job.job_modify_index());
        if (model::runs_on_every_node(job.type())) result.clear_attempts();
    });
}

void RunResults::restart(const model::Job& job, std::string_view group_name) {
    auto& edited = mutable_group(group_name);
    edited.set_since(job.job_modify_index());
    for (const auto& id : edited.node_ids()) node_indexes_.erase(pair_key(group_name, id));
    edited.clear_node_ids();
    reopen(job, group_name, 0, kAll);
}

void RunResults::remove_other_groups(const model::Job& job) {
    for (int i = progress_.groups_size() - 1; i >= 0; --i)
        if (!model::find_group(job, progress_.groups(i).name()))
            progress_.mutable_groups()->DeleteSubrange(i, 1);
}

void RunResults::add_attempt(const AllocRecord& record) {
    const auto name = record.alloc.task_group();
    int64_t index = index_of(record);
    if (index < 0 && model::runs_on_every_node(record.job->type())) {
        index = node_indexes_[pair_key(name, record.brief.node_id)] = group(name).node_ids_size();
        mutable_group(name).add_node_ids(std::string(record.brief.node_id));
    }
    edit(name, index, index + 1, [&](IndexResult& result) {
        result.set_attempts(result.attempts() + 1);
        // A restore can add attempts that have ended long ago.
        if (record.brief.terminal() && is_complete(result.outcome())) return;
        result.clear_outcome();
        result.clear_exit_code();
    });
}

void RunResults::decide(const model::Job& job, std::span<const AllocPtr> attempts) {
    const auto& spec = *model::find_group(job, attempts[0]->alloc.task_group());
    const int64_t index = index_of(*attempts[0]);
    const auto& known = at(spec.name(), index).outcome();
    if (index >= size(job, spec) || (!known.empty() && (job.stop() || !is_requeued(known, spec)))) return;
    const auto* deciding = completing_attempt(job, attempts);
    if (!deciding && known.empty()) deciding = last_attempt(job, attempts);
    if (!deciding) return;
    const auto outcome = attempt_outcome(*deciding);
    const auto code = outcome == model::kRunSucceeded
                          ? 0
                          : attempt_exit_code(deciding->alloc.without(kAllocMetrics | kAllocResources), spec);
    edit(spec.name(), index, index + 1, [&](IndexResult& result) {
        result.set_outcome(std::string(outcome));
        code ? result.set_exit_code(*code) : result.clear_exit_code();
    });
}

}  // namespace drover::server
