// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/outage_notes.h"

#include <algorithm>

#include "model/job_compare.h"
#include "model/status.h"
#include "model/template_restart.h"
#include "model/validate.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/serving/serving.h"

namespace drover::server {
namespace {

using Notes = std::vector<std::string>;

void append_notes(const Notes& notes, std::string& warnings) {
    if (notes.empty()) return;
    if (!warnings.empty()) warnings += "\n\n";
    warnings += model::format_warnings(notes);
}

std::vector<AllocPtr> serving_allocs(const State& state, const model::Job& job, std::string_view group) {
    auto allocs = state.job_allocs(job.namespace_(), job.id());
    std::erase_if(allocs, [&](const AllocPtr& record) {
        return record->alloc.task_group() != group || !is_serving(state, *record);
    });
    return allocs;
}

bool restarts_on_new_data(const model::Template& block) {
    const auto& text = block.embedded_tmpl();
    const auto calls = [&](std::string_view function) {
        const auto is_followed_by = [&](char next) {
            return text.contains(fmt::format("{} {}", function, next));
        };
        return std::ranges::any_of(std::string_view("\"`($"), is_followed_by);
    };
    constexpr std::array kLookups = {"nomadVar", "nomadService", "secret", "service", "key", "keyOrDefault"};
    return block.change_mode() == "restart" && !block.once() && std::ranges::any_of(kLookups, calls);
}

void note_templates(const model::TaskGroup& group, Notes& notes) {
    const bool is_turned_off = group.update().max_parallel() == 0 || group.update().has_template_deadline();
    const auto has_such_template = [](const model::Task& task) {
        return std::ranges::any_of(task.templates(), restarts_on_new_data);
    };
    if (group.count() > 1 && !is_turned_off && !model::uses_rolling_restart(group) &&
        std::ranges::any_of(group.tasks(), has_such_template))
        notes.push_back(fmt::format(
            "Group {:?} restarts all its allocations at once when the data of a template changes. To restart "
            "one at a time, add: update {{ max_parallel = 1 }}",
            group.name()));
}

void note_update(const State& state, const model::Job& job, const model::TaskGroup& group, Notes& notes) {
    const auto& update = group.update();
    const bool stops_all = group.count() == 1 || update.replaces_all();
    if (!stops_all || update.canary() > 0 || update.max_parallel() == 0 || !group.gang().empty()) return;
    const auto is_replaced = [&](const AllocPtr& record) {
        return model::group_update(*record->job, job, group.name()) == model::GroupUpdate::Destructive;
    };
    if (std::ranges::none_of(serving_allocs(state, job, group.name()), is_replaced)) return;
    notes.push_back(
        group.count() == 1
            ? fmt::format("Group {:?} is down until its only allocation has been replaced. If two can run "
                          "side by side, set canary = 1 and auto_promote = true in its update block",
                          group.name())
            : fmt::format("Group {:?} is down until all its allocations have been replaced, because "
                          "max_parallel is at least its count. To keep it serving, set max_parallel = {}",
                          group.name(), group.count() - 1));
}

void note_lower_count(const State& state, const model::Job& job, const model::TaskGroup& group,
                      Notes& notes) {
    const auto stored = state.job(job.namespace_(), job.id());
    const auto* before = stored ? model::find_group(*stored, group.name()) : nullptr;
    // After a failed update, the scheduler keeps the allocations that work, whatever their indexes.
    if (!before || group.count() == 0 || group.count() >= before->count() ||
        Fallback(state, stored).applies(group))
        return;
    const auto serving = serving_allocs(state, job, group.name());
    const auto kept = std::ranges::count_if(serving, [&](const AllocPtr& record) {
        return model::alloc_index(record->brief.name) < group.count();
    });
    if (kept < std::min(group.count(), std::ssize(serving)))
        notes.push_back(fmt::format(
            "Group {:?} keeps its lowest {} of {} indexes. Of the {} serving allocations, {} remain; see "
            "drover health for the others",
            group.name(), group.count(), before->count(), serving.size(), kept));
}

void note_omitted_count(const model::TaskGroup& submitted, const model::TaskGroup& before,
                        const model::TaskGroup& group, Notes& notes) {
    if (submitted.has_scaling() && !submitted.has_count() && group.count() < before.count())
        notes.push_back(fmt::format(
            "Group {:?} has no count, so it is scaled from {} down to {}. To keep the current count, use "
            "drover job run -preserve-counts",
            group.name(), before.count(), group.count()));
}

void note_renamed_groups(const State& state, const model::Job& stored, const model::Job& job, Notes& notes) {
    const auto is_new = [&](const auto& group) { return !model::find_group(stored, group.name()); };
    if (std::ranges::none_of(job.task_groups(), is_new)) return;
    for (const auto& group : stored.task_groups())
        if (!model::find_group(job, group.name()) && !serving_allocs(state, job, group.name()).empty())
            notes.push_back(fmt::format(
                "Group {:?} stops at once, before any new group is healthy. To rename a group, first add the "
                "new one, and then remove the old one in a second update",
                group.name()));
}

}  // namespace

void warn_of_outages(const State& state, const model::Job& submitted, const model::Job& job,
                     std::string& warnings) {
    if (job.type() != model::kJobTypeService || job.stop()) return;
    Notes notes;
    for (const auto& group : job.task_groups()) note_templates(group, notes);
    if (const auto stored = state.job(job.namespace_(), job.id()); stored && !stored->stop()) {
        note_renamed_groups(state, *stored, job, notes);
        for (const auto& group : job.task_groups()) {
            note_update(state, job, group, notes);
            note_lower_count(state, job, group, notes);
            const auto* written = model::find_group(submitted, group.name());
            if (const auto* before = model::find_group(*stored, group.name()); before && written)
                note_omitted_count(*written, *before, group, notes);
        }
    }
    append_notes(notes, warnings);
}

void warn_of_scaling(const State& state, const model::Job& job, std::string& warnings) {
    if (job.type() != model::kJobTypeService) return;
    Notes notes;
    for (const auto& group : job.task_groups()) note_lower_count(state, job, group, notes);
    append_notes(notes, warnings);
}

}  // namespace drover::server
