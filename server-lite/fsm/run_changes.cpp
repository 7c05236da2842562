// SPDX-License-Identifier: Apache-2.0
#include "server-lite/fsm/run_changes.h"

#include "model/job_compare.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/runs/runs.h"

namespace drover::server {
namespace {

// Returns the indexes that a retry runs again, by group.
std::map<std::string, std::set<int64_t>> retried_indexes(const model::Job& job, const model::Run& run,
                                                         const cmd::RunControl& command) {
    const std::set<int64_t> named(command.indexes().begin(), command.indexes().end());
    std::map<std::string, std::set<int64_t>> retried;
    std::set<std::string_view> gangs;
    for (const auto& range : run.indexes()) {
        if (!model::is_outcome(range.status())) continue;
        for (int64_t index = range.first(); index <= range.last(); ++index)
            if (named.empty() ? command.all() || range.status() != model::kRunSucceeded
                              : range.group() == command.group() && named.contains(index))
                retried[range.group()].insert(index);
    }
    for (const auto& group : job.task_groups())
        if (!group.gang().empty() && retried.contains(group.name())) gangs.insert(group.gang());
    for (const auto& group : job.task_groups())
        for (int64_t index = 0; gangs.contains(group.gang()) && index < group.count(); ++index)
            retried[group.name()].insert(index);
    return retried;
}

}  // namespace

void edit_index_list(IndexList& list, const IndexList& indexes, bool add) {
    std::set<int64_t> all(list.begin(), list.end());
    for (const int64_t index : indexes)
        if (add)
            all.insert(index);
        else
            all.erase(index);
    list.Assign(all.begin(), all.end());
}

std::map<std::string, IndexList> unsuccessful_indexes(const model::Run& run) {
    std::map<std::string, IndexList> indexes;  // by group
    for (const auto& range : run.indexes())
        for (int64_t index = range.first(); range.status() != model::kRunSucceeded && index <= range.last();
             ++index)
            indexes[range.group()].Add(index);
    return indexes;
}

bool only_concurrency_differs(const model::Job& before, const model::Job& after) {
    const auto limit = &model::TaskGroup::max_concurrent;
    if (std::ranges::equal(before.task_groups(), after.task_groups(), {}, limit, limit)) return false;
    const auto unlimited = [](model::Job of) {
        for (auto& group : *of.mutable_task_groups()) group.clear_max_concurrent();
        return of;
    };
    return !model::spec_changed(unlimited(before), unlimited(after));
}

void assign_version(StateWriter& w, const AllocRecord& record, const JobPtr& job) {
    model::Allocation patch;
    patch.set_modify_index(w.index());
    w.put_alloc(patch, job, record.handed_over,
                record.alloc.bytes_without(alloc_fields({model::Allocation::kModifyIndexFieldNumber})));
}

std::set<std::string_view> carry_over_controls(StateWriter& w, const model::Job& before,
                                               const model::Job& job) {
    const JobId id = {job.namespace_(), job.id()};
    const auto* summary = w.summary(id);
    // A job that was stopped after it had ended starts from the beginning.
    const bool resumable =
        !before.stop() || summary->outcome().empty() || summary->outcome() == model::kRunCancelled;
    const bool keeps_holds = !before.stop() && summary->outcome().empty();
    model::RunControls controls;
    controls.set_held(keeps_holds && summary->controls().held());
    std::set<std::string_view> continued;
    for (const auto& group : job.task_groups()) {
        const bool continues = resumable && keeps_progress(before, job, group.name());
        if (continues) continued.insert(group.name());
        const auto earlier = summary->controls().groups().find(group.name());
        if (earlier == summary->controls().groups().end()) continue;
        auto& indexes = (*controls.mutable_groups())[group.name()];
        if (keeps_holds) *indexes.mutable_held() = earlier->second.held();
        if (continues) *indexes.mutable_cancelled() = earlier->second.cancelled();
    }
    w.put_run_controls(id, std::move(controls));
    return continued;
}

RunRetry::RunRetry(StateWriter& w, JobPtr before, const cmd::RunControl& command)
    : w_(w),
      before_(std::move(before)),
      command_(command),
      id_(before_->namespace_(), before_->id()),
      run_(run_of(w.state(), *before_, w.summary(id_))),
      retried_(retried_indexes(*before_, run_, command)),
      controls_(w.summary(id_)->controls()) {}

const std::set<int64_t>& RunRetry::indexes(std::string_view group) const {
    static const std::set<int64_t> kNone;
    const auto found = retried_.find(std::string(group));
    return found == retried_.end() ? kNone : found->second;
}

// finish() takes the repeated indexes out again.
void RunRetry::cancel_other_indexes() {
    for (const auto& [group, others] : unsuccessful_indexes(run_))
        edit_index_list(*(*controls_.mutable_groups())[group].mutable_cancelled(), others, true);
}

Result<JobPtr> RunRetry::start_version() {
    cmd::JobUpsert upsert;
    *upsert.mutable_job() = *before_;
    upsert.mutable_job()->set_stop(false);
    *upsert.mutable_eval() = command_.eval();
    upsert.set_versions_kept(command_.versions_kept());
    const uint64_t submitted = before_->version() - (before_->stop() && before_->version() > 0 ? 1 : 0);
    if (const auto source = w_.state().submission(id_.first, id_.second, submitted))
        *upsert.mutable_submission() = *source;
    DROVER_CHECK(job_upsert(w_, std::move(upsert), true));
    return w_.state().job(id_.first, id_.second);
}

std::vector<AllocPtr> RunRetry::kept_attempts() const {
    if (model::runs_on_every_node(before_->type())) return {};
    auto kept = w_.state().job_allocs(id_.first, id_.second);
    std::erase_if(kept, [&](const AllocPtr& record) {
        return !is_of_latest_version(*before_, *record) ||
               indexes(record->alloc.task_group()).contains(model::alloc_index(record->brief.name));
    });
    return kept;
}

void RunRetry::finish() {
    for (const auto& [group, repeated] : retried_)
        edit_index_list(*(*controls_.mutable_groups())[group].mutable_cancelled(),
                        IndexList(repeated.begin(), repeated.end()), false);
    if (before_->stop()) controls_.clear_held();
    w_.reopen_run(id_, !command_.all());
    w_.put_run_controls(id_, std::move(controls_));
}

}  // namespace drover::server
