// SPDX-License-Identifier: Apache-2.0
#include "cli/alloc/alloc_pick.h"

#include "base/strings.h"
#include "cli/framework/follow.h"
#include "cli/framework/resolver.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

std::vector<std::string> task_names(const model::Allocation& alloc) {
    std::vector<std::string> names;
    if (const auto* group = model::find_group(alloc.job(), alloc.task_group()))
        for (const auto& task : group->tasks()) names.push_back(task.name());
    return names;
}

std::unique_ptr<model::Allocation> get_alloc(Invocation& in, api::Client& client, const std::string& id) {
    auto alloc = std::make_unique<model::Allocation>();
    if (auto got = client.get_message("/v1/allocation/" + id, *alloc); !got) {
        fail(in, "Error querying allocation: {}", got.error());
        return nullptr;
    }
    return alloc;
}

// Returns null if there is no allocation in -group.
const model::AllocationListStub* best_alloc(const Invocation& in,
                                            const std::vector<model::AllocationListStub>& allocs) {
    const model::AllocationListStub* best = nullptr;
    auto running = [](const auto& alloc) { return alloc.client_status() == model::kAllocClientRunning; };
    for (const auto& alloc : allocs) {
        if (!in.text("group").empty() && alloc.task_group() != in.text("group")) continue;
        if (!best ||
            std::pair(running(alloc), alloc.create_index()) > std::pair(running(*best), best->create_index()))
            best = &alloc;
    }
    return best;
}

Status wait_for_started_alloc(Invocation& in, api::Client& client, const JobName& name) {
    const auto get = [&](std::string_view tail, api::QueryParams query) {
        query.emplace_back("namespace", name.namespace_name);
        return retry_while_unavailable([&] { return client.get(job_path(name.id, tail), query); });
    };
    for (uint64_t index = 0;;) {
        // A job can end without a change to its allocations, so the wait is short.
        DROVER_TRY(const auto listed,
                   get("/allocations", {{"index", std::to_string(index)}, {"wait", "5s"}}));
        DROVER_TRY(const auto allocs, read_list<model::AllocationListStub>(listed.body));
        const auto* best = best_alloc(in, allocs);
        if (best && best->client_status() != model::kAllocClientPending) return {};
        DROVER_TRY(const auto stored, get("", {}));
        model::Job job;
        DROVER_CHECK(model::json::decode(stored.body, job));
        if (job.status() == model::kJobStatusDead || model::is_periodic(job) ||
            model::is_parameterized(job) ||
            (!in.text("group").empty() && !model::find_group(job, in.text("group"))))
            return {};
        if (index == 0) in.io.warn_line(fmt::format("Waiting for job {} to start", quoted(name.id)));
        index = std::max<uint64_t>(1, listed.index());
    }
}

}  // namespace

std::unique_ptr<model::Allocation> pick_alloc(Invocation& in, api::Client& client,
                                              const std::string& prefix) {
    auto id = resolve_alloc(in, client, prefix);
    return id ? get_alloc(in, client, *id) : nullptr;
}

std::unique_ptr<model::Allocation> pick_alloc_of_job(Invocation& in, api::Client& client,
                                                     const std::string& job_id, bool wait) {
    auto name = resolve_job(in, client, job_id, "Error querying job");
    if (!name) return nullptr;
    if (const auto waited = wait ? wait_for_started_alloc(in, client, *name) : Status(); !waited)
        return fail(in, "Error fetching allocations: {}", waited.error()), nullptr;
    auto allocs = get_list<model::AllocationListStub>(client, job_path(name->id, "/allocations"),
                                                      {{"namespace", name->namespace_name}});
    if (!allocs) return fail(in, "Error fetching allocations: {}", allocs.error()), nullptr;
    const auto* best = best_alloc(in, *allocs);
    if (!best)
        return fail(in, "Error fetching allocations: No allocations found for job {}", quoted(name->id)),
               nullptr;
    return get_alloc(in, client, best->id());
}

std::unique_ptr<model::Allocation> pick_alloc_or_job(Invocation& in, api::Client& client,
                                                     const std::string& text, bool wait) {
    const bool of_job = in.on("job") || names_job(client, text, "/v1/allocations");
    return of_job ? pick_alloc_of_job(in, client, text, wait) : pick_alloc(in, client, text);
}

bool check_task(Invocation& in, const model::Allocation& alloc, const std::string& task) {
    auto names = task_names(alloc);
    if (std::find(names.begin(), names.end(), task) != names.end()) return true;
    fail(in, "The allocation has no task {}. Its tasks are: {}", quoted(task), join(names, ", "));
    return false;
}

std::optional<std::string> only_task(Invocation& in, const model::Allocation& alloc) {
    auto names = task_names(alloc);
    if (names.size() == 1) return names[0];
    if (names.empty()) {
        fail(in, "Error retrieving task: allocation {} has no tasks", quoted(alloc.id()));
        return std::nullopt;
    }
    fail(in, "Allocation {} has several tasks. Select one with -task: {}",
         quoted(limit_id(alloc.id(), id_length(in))), join(names, ", "));
    return std::nullopt;
}

}  // namespace drover::cli
