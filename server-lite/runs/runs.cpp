// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runs/runs.h"

#include <set>
#include "base/strings.h"
#include "model/dependencies.h"
#include "model/device_model.h"
#include "model/endings.h"
#include "model/interruption_text.h"
#include "model/job_compare.h"
#include "model/run_usage.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/alloc_failure.h"
#include "server-lite/runs/derived_results.h"
#include "server-lite/runs/run_slots.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

// Adds the devices that `count` indexes of the group request.
void add_devices(const State& state, const model::TaskGroup& group, size_t count, model::Run& run) {
    for (const auto& task : group.tasks())
        for (const auto& device : task.resources().devices()) {
            const auto type = model::requested_type(device);
            const auto total =
                static_cast<double>(device.has_count() ? device.count() : 1) * static_cast<double>(count);
            if (type == model::kGpuType)
                run.set_gpus(run.gpus() + total);
            else if (has(state, Feature::DeviceModel))
                (*run.mutable_devices())[type] += total;
        }
}

// Adds the job's name and number, and what its first group requests.
void describe_request(const RunInput& in, model::Run& run) {
    if (in.job.task_groups().empty()) return;
    const auto& group = in.job.task_groups(0);
    run.set_number(in.job.run_number());
    run.set_name(in.job.name());
    run.set_node_pool(in.job.node_pool());
    run.set_array_values(group.array_values());
    run.set_max_concurrent(group.max_concurrent());
    run.set_awaits_dependency(!in.ended &&
                              model::dependencies_status(&in.summary) == model::kDependencyWaiting);
    for (const auto& task : group.tasks()) {
        run.set_cores(run.cores() + task.resources().cores());
        run.set_memory_mb(run.memory_mb() + task.resources().memory_mb());
    }
}

// Sums up judged slots as a Run: its index ranges, its times and its status.
class RunBuilder {
 public:
    RunBuilder(const RunInput& in, RunSlots slots)
        : state_(in.state),
          job_(in.job),
          summary_(in.summary),
          options_(in.options),
          ended_(in.ended),
          stopped_(in.stopped),
          slots_(std::move(slots)) {}

    model::Run build() {
        describe_job();
        for (const auto& group : job_.task_groups()) add_indexes(group);
        if (finished_ > 0)
            run_.set_mean_run_time(static_cast<int64_t>(run_time_ / static_cast<double>(finished_)));
        decide_status();
        return std::move(run_);
    }

 private:
    void describe_job() {
        run_.set_namespace_(job_.namespace_());
        run_.set_job_id(job_.id());
        run_.set_submitter(job_.submitter());
        run_.set_owner_identity(job_.owner_identity());
        run_.set_partition(job_.partition());
        *run_.mutable_changes() = summary_.changes();
        run_.set_priority(job_.priority());
        run_.set_job_modify_index(job_.job_modify_index());
        run_.set_job_create_index(job_.create_index());
        // Stopping a job creates a version with a new submit time.
        const auto before = job_.stop() && job_.version() > 0
                                ? state_.job_version(job_.namespace_(), job_.id(), job_.version() - 1)
                                : nullptr;
        run_.set_submit_time(before ? before->submit_time() : job_.submit_time());
        bool limited = true, all_in_gangs = true;
        for (const auto& group : job_.task_groups()) {
            limited = limited && group.max_run_duration() > 0;
            all_in_gangs = all_in_gangs && !group.gang().empty();
            run_.set_time_limit(limited ? std::max(run_.time_limit(), group.max_run_duration()) : 0);
            add_devices(state_, group, slots_[group.name()].size(), run_);
        }
        run_.set_gang(all_in_gangs);
    }

    void add_indexes(const model::TaskGroup& group) {
        model::RunIndex* range = nullptr;
        int64_t index = 0;
        for (const auto& slot : slots_[group.name()]) {
            ++(*run_.mutable_counts())[std::string(slot.status)];
            add_times(slot);
            if (!slot.excused) statuses_.insert(slot.status);
            if (slot.usage) model::add_run_usage(*run_.mutable_usage(), *slot.usage);
            const int64_t kills = slot.usage ? slot.usage->memory_kills() : 0;
            const bool alone = options_.details && slot.latest;
            if (alone || !range || range->usage().memory_kills() != kills || range->status() != slot.status ||
                range->attempts() != slot.attempts ||
                (range->has_exit_code() ? std::optional(range->exit_code()) : std::nullopt) !=
                    slot.exit_code) {
                range = run_.add_indexes();
                range->set_group(group.name());
                range->set_first(index);
                range->set_status(std::string(slot.status));
                range->set_attempts(slot.attempts);
                if (kills > 0) range->mutable_usage()->set_memory_kills(kills);
                if (slot.exit_code) range->set_exit_code(*slot.exit_code);
            }
            range->set_last(index++);
            if (!alone) continue;
            range->set_alloc_id(std::string(slot.latest->brief.id));
            range->set_node_name(slot.node_name);
            if (slot.usage) *range->mutable_usage() = *slot.usage;
            range->set_start_time(slot.latest->brief.create_time);
            if (server::has(state_, Feature::RecordedIndexes)) describe_start(slot, *range);
            range->set_finish_time(slot.finish_time);
            range = nullptr;
        }
    }

    static void describe_start(const RunSlot& slot, model::RunIndex& index) {
        if (slot.task_start_time == 0)
            index.set_starting(slot.latest->brief.client_status == model::kAllocClientPending);
        else  // the node's clock may be behind
            index.set_task_start_time(std::max(slot.task_start_time, index.start_time()));
    }

    void add_times(const RunSlot& slot) {
        if (!slot.latest) return;
        const int64_t start = slot.latest->brief.create_time;
        if (run_.start_time() == 0 || start < run_.start_time()) run_.set_start_time(start);
        // An update or a retry has a later submit time than the indexes that it keeps.
        run_.set_submit_time(std::min(run_.submit_time(), start));
        if (slot.finish_time == 0) return;
        if (ended_) run_.set_finish_time(std::max(run_.finish_time(), slot.finish_time));
        run_time_ += static_cast<double>(std::max<int64_t>(0, slot.finish_time - start));
        ++finished_;
    }

    bool has(std::string_view status) const { return statuses_.contains(status); }

    std::string_view outcome() const {
        if (model::dependencies_status(&summary_) == model::kDependencyUnsatisfiable)
            return model::kRunSkipped;
        if (stopped_ && (has(model::kRunCancelled) || run_.counts().empty())) return model::kRunCancelled;
        for (const auto one : model::kRunOutcomes)
            if (has(one)) return one;
        const bool has_work = std::ranges::any_of(job_.task_groups(), &model::TaskGroup::count);
        return has_work ? model::kRunFailed : model::kRunSucceeded;  // a sysbatch job that suits no node
    }

    void decide_status() {
        run_.set_ended(ended_);
        if (has(model::kRunCancelled) || (stopped_ && !ended_)) run_.set_stopped_by(summary_.stopped_by());
        if (!ended_) {
            const bool idle = !has(model::kRunRunning);
            const bool waits = has(model::kRunWaiting) || run_.counts().empty();
            run_.set_status(std::string(idle && waits                  ? model::kRunWaiting
                                        : idle && has(model::kRunHeld) ? model::kRunHeld
                                                                       : model::kRunRunning));
            return;
        }
        const auto status = outcome();
        run_.set_status(std::string(status));
        if (status == model::kRunSkipped) {
            const auto text = model::describe_dependencies(summary_);
            run_.set_description(summary_line(text.substr(text.find(' ') + 1)));  // without "skipped:"
        }
        const auto* slot = deciding_slot(status);
        if (!slot) return;
        if (slot->exit_code) run_.set_exit_code(*slot->exit_code);
        if (status == model::kRunFailed || status == model::kRunInterrupted || status == model::kRunPreempted)
            run_.set_description(explain(*slot));
    }

    // Returns the first index with this status. In a gang, that is the member whose end came first, because
    // the others fail or are stopped as a result.
    const RunSlot* deciding_slot(std::string_view status) {
        const auto order = [&](const RunSlot& slot) {
            if (!slot.latest) return std::tuple(true, true, int64_t{0});
            const auto alloc = slot.latest->alloc.without(kAllocMetrics | kAllocResources);
            return std::tuple(slot.inherited, model::describe_interruption(alloc).empty(),
                              task_finish_time(alloc));
        };
        const RunSlot* first = nullptr;
        for (const auto& group : job_.task_groups())
            for (const auto& slot : slots_[group.name()]) {
                if (slot.status != status) continue;
                if (!first && (slot.rank < 0 || status == model::kRunSucceeded)) return &slot;
                if (!first || (slot.rank >= 0 && order(slot) < order(*first))) first = &slot;
            }
        return first;
    }

    std::string explain(const RunSlot& slot) const {
        if (!slot.latest) return "it ended before all of its allocations ran";
        const auto alloc = slot.latest->alloc.without(kAllocMetrics | kAllocResources);
        const bool failed = alloc.client_status() == model::kAllocClientFailed;
        std::string member;
        if (slot.rank >= 0)
            member = fmt::format("rank {}", slot.rank);
        else if (const auto* group = model::find_group(job_, alloc.task_group()); group->count() > 1)
            member = fmt::format("index {}", model::alloc_index(alloc.name()));
        if (failed && !member.empty()) member += fmt::format(" on node {:?}", alloc.node_name());
        auto reason = failed && slot.status != model::kRunPreempted ? diagnose_alloc(*slot.latest).description
                                                                    : model::describe_interruption(alloc);
        if (!failed && slot.status == model::kRunFailed && slot.usage && slot.usage->memory_kills() > 0)
            reason = fmt::format("a process on node {:?} was killed for lack of memory", alloc.node_name());
        if (reason.empty()) reason = summary_line(alloc.desired_description());
        return member.empty() ? reason : fmt::format("{}: {}", member, reason);
    }

    const State& state_;
    const model::Job& job_;
    const model::JobSummary& summary_;
    const RunOptions& options_;
    const bool ended_, stopped_;
    RunSlots slots_;
    std::set<std::string_view> statuses_;  // of the indexes that count
    double run_time_ = 0;
    int64_t finished_ = 0;
    model::Run run_;
};

}  // namespace

bool has_init_task(const model::Job& job, std::string_view group) {
    const auto* found = model::find_group(job, group);
    return found && std::ranges::any_of(found->tasks(), &model::Task::has_init);
}

uint64_t run_numbers_taken(const model::Job& job) {
    const bool is_array = !job.task_groups().empty() && job.task_groups(0).has_max_concurrent();
    return is_array ? static_cast<uint64_t>(std::max<int64_t>(1, job.task_groups(0).count())) : 1;
}

bool has_ended(const State& state, const model::Job& job) {
    bool ended = job.status() == model::kJobStatusDead;
    if (ended)
        state.allocs.each_in(Allocs::ByJob, Jobs::key(job),
                             [&](const AllocPtr& record) { return ended = record->brief.client_terminal; });
    return ended;
}

bool keeps_progress(const model::Job& before, const model::Job& after, std::string_view group) {
    const auto *old = model::find_group(before, group), *now = model::find_group(after, group);
    return old && now && (old->has_max_concurrent() || now->has_max_concurrent()) && is_run(after) &&
           model::group_update(before, after, group) == model::GroupUpdate::InPlace;
}

bool has_held_work(const model::JobSummary* summary) {
    if (!summary || !summary->has_controls()) return false;
    const auto& controls = summary->controls();
    return std::any_of(summary->summary().begin(), summary->summary().end(), [&](const auto& group) {
        const auto indexes = controls.groups().find(group.first);
        return group.second.queued() > 0 &&
               (controls.held() || (indexes != controls.groups().end() && !indexes->second.held().empty()));
    });
}

model::Run run_of(const State& state, const model::Job& job, const model::JobSummary* summary,
                  const RunOptions& options) {
    const RunInput in{.state = state,
                      .job = job,
                      .summary = summary ? *summary : model::JobSummary::default_instance(),
                      .options = options,
                      .ended = options.purged || has_ended(state, job),
                      .stopped = options.purged || job.stop()};
    if (!in.summary.has_progress()) return RunBuilder(in, legacy::judge_slots(in)).build();
    const RunResults results(in.summary.progress());
    auto run = RunBuilder(in, judge_slots(in, results)).build();
    describe_request(in, run);
    return run;
}

RowPtr<Runs> latest_run_record(const State& state, std::string_view ns, std::string_view job_id) {
    RowPtr<Runs> latest;
    if (const auto* keys = state.runs.index(Runs::ByJob).find(job_key(ns, job_id)))
        keys->scan_back("", [&](std::string_view key, std::monostate) {
            latest = state.runs.get(key);
            return false;
        });
    return latest;
}

}  // namespace drover::server
