// SPDX-License-Identifier: Apache-2.0
#include "cli/job/job_run_wait.h"

#include <thread>

#include "base/strings.h"
#include "cli/framework/follow.h"
#include "cli/job/run_ref.h"
#include "cli/job/task_failure.h"
#include "model/runs.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int kExitTaskFailed = 3;

// Allocation counts by status. A rescheduled allocation is represented by its latest replacement.
struct Progress {
    int64_t wanted = 0;
    int64_t complete = 0, running = 0, failed = 0, retrying = 0;
    std::vector<std::pair<std::string_view, int64_t>> others;  // by status, such as timed-out
    std::string last_failed;

    std::string text() const {
        std::vector<std::string> parts = {fmt::format("{} of {} complete", complete, wanted)};
        const auto add = [&](int64_t count, std::string_view what) {
            if (count > 0) parts.push_back(fmt::format("{} {}", count, what));
        };
        add(running, "running");
        int64_t waiting = wanted - complete - running - failed - retrying;
        for (const auto& [status, count] : others) waiting -= count;
        add(waiting, "waiting");
        add(retrying, "awaiting retry");
        add(failed, "failed");
        for (const auto& [status, count] : others) add(count, status);
        return join(parts, ", ");
    }
};

Progress progress_of(const model::Run& run) {
    Progress out;
    for (const auto& [status, count] : run.counts()) out.wanted += count;
    const auto count = [&](std::string_view status) {
        const auto found = run.counts().find(std::string(status));
        return found == run.counts().end() ? 0 : found->second;
    };
    out.complete = count(model::kRunSucceeded);
    out.running = count(model::kRunRunning);
    out.failed = count(model::kRunFailed);
    for (const auto status : model::kRunOutcomes)
        if (status != model::kRunSucceeded && status != model::kRunFailed)
            out.others.emplace_back(status, count(status));
    out.others.emplace_back(model::kRunHeld, count(model::kRunHeld));
    for (const auto& index : run.indexes()) {
        if (index.status() == model::kRunFailed && !index.alloc_id().empty())
            out.last_failed = index.alloc_id();
        if (index.status() == model::kRunWaiting && !index.alloc_id().empty()) ++out.retrying;
    }
    return out;
}

// For servers that do not compute outcomes.
Progress progress_of(const model::Job& job, const std::vector<model::AllocationListStub>& allocs) {
    const bool dead = job.status() == model::kJobStatusDead;
    const bool everywhere = model::runs_on_every_node(job.type());
    std::map<std::string, const model::AllocationListStub*> newest;
    for (const auto& alloc : allocs) {
        if (alloc.job_version() != job.version()) continue;
        const auto*& known = newest[everywhere ? alloc.name() + alloc.node_id() : alloc.name()];
        if (!known || known->create_index() < alloc.create_index()) known = &alloc;
    }
    Progress out;
    for (const auto& group : job.task_groups())
        if (!everywhere) out.wanted += group.count();
    for (const auto& [name, alloc] : newest) {
        const auto& status = alloc->client_status();
        if (status == model::kAllocClientComplete) {
            ++out.complete;
        } else if (status == model::kAllocClientFailed || status == model::kAllocClientLost) {
            // Until the job is dead, a failed allocation may still be rescheduled.
            ++(dead ? out.failed : out.retrying);
            out.last_failed = alloc->id();
        } else if (status == model::kAllocClientRunning) {
            ++out.running;
        }
    }
    out.wanted = std::max(out.wanted, static_cast<int64_t>(newest.size()));
    return out;
}

}  // namespace

std::string cannot_wait_for(const model::Job& job) {
    if (model::is_periodic(job) || model::is_parameterized(job))
        return "-wait cannot be used with a periodic or parameterized job";
    if (!model::runs_to_completion(job.type()))
        return fmt::format("-wait requires a batch or sysbatch job, found type {}",
                           job.type().empty() ? model::kJobTypeService : std::string_view(job.type()));
    return "";
}

int wait_for_job(Invocation& in, api::Client& client, const std::string& id, uint64_t modify_index) {
    in.io.line(
        in.io.bold(fmt::format("==> {}: Waiting for job {} to end", format_time(in.io.clock()), quoted(id))));
    BlockPrinter printer(in.io, "");
    uint64_t index = 0;
    std::string shown;
    bool failure_shown = false;
    while (true) {
        model::Job job;
        if (auto got =
                retry_while_unavailable([&] { return job.Clear(), client.get_message(job_path(id), job); });
            !got)
            return fail(in, "Error reading job {}: {}", quoted(id), got.error());
        if (job.stop() || job.job_modify_index() != modify_index)
            return fail(in, "Job {} was {} after it was submitted", quoted(id),
                        job.stop() ? "stopped" : "changed");
        // If the job is already dead, the allocations fetched below have their final status.
        const bool dead = job.status() == model::kJobStatusDead;
        api::QueryParams query;
        if (index > 0 && !dead) query = {{"index", std::to_string(index)}, {"wait", "2000ms"}};
        auto reply = retry_while_unavailable([&] { return client.get(job_path(id, "/allocations"), query); });
        auto allocs = reply ? read_list<model::AllocationListStub>(reply->body)
                            : Result<std::vector<model::AllocationListStub>>(reply.error());
        if (!allocs) return fail(in, "Error reading allocations: {}", allocs.error());
        index = reply->index();
        const auto run = get_run(client, id, false);
        if (!run && run.error().code() != Code::NotFound && run.error().code() != Code::Unimplemented)
            return fail(in, "Error reading the outcome of job {}: {}", quoted(id), run.error());
        const bool ended = dead && (!run || run->ended());
        const auto progress = run ? progress_of(*run) : progress_of(job, *allocs);
        if (!failure_shown) {
            const auto report = failure_report(in, client, *allocs, "    ");
            failure_shown = !report.empty();
            if (failure_shown) printer.note(report);
        }
        const auto text = progress.text();
        if (text != shown) printer.print(fmt::format("    {}: {}", format_time(in.io.clock()), text));
        shown = text;
        if (!ended) {
            std::this_thread::sleep_for(std::chrono::milliseconds(200));  // limits the polling rate
            continue;
        }
        if (run ? run->status() == model::kRunSucceeded : progress.complete == progress.wanted)
            return kExitOk;
        if (!progress.last_failed.empty())
            in.io.error_line(fmt::format(
                "{} of {} allocations failed permanently. For the last one, see: drover alloc status {}",
                progress.failed, progress.wanted, limit_id(progress.last_failed, id_length(in))));
        else if (run)
            in.io.error_line(fmt::format("Job {} {}", quoted(id), describe_run(*run)));
        else
            in.io.error_line("The job ended before all of its allocations ran");
        return kExitTaskFailed;
    }
}

}  // namespace drover::cli
