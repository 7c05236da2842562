// SPDX-License-Identifier: Apache-2.0
// `job restart`: restarts a job's allocations in batches. The CLI drives the process, so interrupting it
// leaves the remaining allocations untouched.
#include <thread>

#include "base/clock.h"
#include "base/strings.h"
#include "cli/framework/follow.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/outage.h"
#include "cli/job/restart_pacer.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

using Stub = model::AllocationListStub;

class JobRestart {
 public:
    JobRestart(Invocation& in, api::Client& client, const JobName& job)
        : in_(in),
          client_(client),
          job_(job),
          scope_({{"namespace", job.namespace_name}}),
          tasks_(in.list("task")) {}

    int run(size_t percent, size_t size, std::optional<int64_t> wait_ns) {
        const auto allocs = targets();
        if (!allocs) return fail_text(in_, allocs.error());
        if (const int code = replace_failed(); code != kExitOk) return code;
        if (allocs->empty() && failed_.empty()) return in_.io.line("No allocations to restart"), kExitOk;
        if (percent > 0) size = (allocs->size() * percent + 99) / 100;
        if (!allocs->empty())
            headline(
                fmt::format("Restarting {} allocation{}", allocs->size(), allocs->size() == 1 ? "" : "s"));
        size_t failed = 0;
        for (size_t first = 0; first < allocs->size(); first += size) {
            if (first > 0 && !pause(wait_ns)) return kExitError;
            if (const auto turn = paced_ ? pacer_.wait_for_turn((*allocs)[first].id()) : Status(); !turn) {
                fail(in_, "Allocation {}: {}", id((*allocs)[first].id()), turn.error());
                return fail(in_, "Job restart stopped. Allocations remaining: {}", allocs->size() - first);
            }
            const size_t now =
                restart_batch(std::span(*allocs).subspan(first, std::min(size, allocs->size() - first)));
            failed += now;
            if (now == 0 || first + size >= allocs->size()) continue;
            if (paced_ || in_.text("on-error") == "fail" ||
                (!in_.on("yes") && !confirm("Continue with the remaining allocations?")))
                return fail(in_, "Job restart stopped. Allocations remaining: {}",
                            allocs->size() - first - size);
        }
        failed += count_unhealthy_replacements();
        headline("Job restart finished");
        if (failed > 0)
            return fail(in_, "\n{} of {} allocations were not restarted", failed,
                        allocs->size() + failed_.size());
        in_.io.line("\nJob restarted successfully!");
        return kExitOk;
    }

 private:
    void headline(std::string_view text) { in_.io.line(in_.io.bold(fmt::format("==> {}: {}", now(), text))); }
    void output(std::string_view text) { in_.io.line(fmt::format("    {}: {}", now(), text)); }
    std::string now() const { return format_time(in_.io.clock()); }
    std::string id(const std::string& text) const { return quoted(limit_id(text, id_length(in_))); }
    bool confirm(std::string_view question) { return !refusal(in_, question, "Cancelling job restart"); }

    bool pause(std::optional<int64_t> wait_ns) {
        if (!wait_ns) return in_.on("yes") || confirm("Continue with the next batch?");
        if (*wait_ns > 0)
            output(fmt::format("Waiting {} before restarting the next batch", format_duration(*wait_ns)));
        std::this_thread::sleep_for(std::chrono::nanoseconds(*wait_ns));
        return true;
    }

    Result<std::vector<Stub>> targets() {
        model::Job job;
        DROVER_CHECK(client_.get_message(job_path(job_.id), job, scope_).context("Error retrieving job"));
        if (in_.on("reschedule") && job.type() == model::kJobTypeSysBatch)
            return make_error(Code::InvalidArgument, "Jobs of type sysbatch are not rescheduled");
        const auto groups = in_.list("group");
        for (const auto& name : groups)
            if (!model::find_group(job, name))
                return make_error(Code::NotFound, "Group {} not found in job {}", quoted(name),
                                  quoted(job_.id));
        const auto selected = [&](const std::string& group) {
            return groups.empty() || std::ranges::count(groups, group) > 0;
        };
        for (const auto& name : tasks_)
            if (std::none_of(job.task_groups().begin(), job.task_groups().end(), [&](const auto& group) {
                    return selected(group.name()) && model::find_task(group, name);
                }))
                return make_error(Code::NotFound, "Task {} not found in job {}", quoted(name),
                                  quoted(job_.id));
        DROVER_TRY(auto allocs, get_list<Stub>(client_, job_path(job_.id, "/allocations"), scope_));
        if (job.type() == model::kJobTypeService && !job.stop() && tasks_.empty())
            std::ranges::copy_if(allocs, std::back_inserter(failed_), [&](const Stub& alloc) {
                return alloc.client_status() == model::kAllocClientFailed && selected(alloc.task_group()) &&
                       alloc.desired_status() == model::kAllocDesiredRun && alloc.next_allocation().empty();
            });
        std::erase_if(allocs, [&](const Stub& alloc) {
            const auto has = [&](const std::string& task) { return alloc.task_states().contains(task); };
            return alloc.client_status() != model::kAllocClientRunning ||
                   alloc.desired_status() != model::kAllocDesiredRun || !selected(alloc.task_group()) ||
                   (!tasks_.empty() && std::ranges::none_of(tasks_, has));
        });
        std::ranges::sort(allocs, {}, [](const Stub& one) {
            return std::pair(one.task_group(), model::alloc_index(one.name()));
        });
        if (!in_.given("batch-size") && !model::runs_to_completion(job.type()))
            DROVER_CHECK(begin_pacing(allocs));
        return allocs;
    }

    // Puts the allocations that are not healthy first.
    Status begin_pacing(std::vector<Stub>& allocs) {
        for (const auto& alloc : allocs) {
            const auto progress = pacer_.progress(alloc.id());
            if (!progress && (paced_ || is_transient_error(progress.error()))) return progress.error();
            if (!progress)
                return in_.io.error_line("Warning: the servers are too old to check health between restarts"),
                       Status();
            paced_ = true;
            timeout_ns_ = std::max(timeout_ns_, progress->timeout());
            if (progress->status() == "healthy") was_healthy_.insert(alloc.id());
        }
        std::ranges::stable_partition(allocs,
                                      [&](const Stub& one) { return !was_healthy_.contains(one.id()); });
        return {};
    }

    // Has the failed allocations of a service replaced. They serve nothing, so they need no turn.
    int replace_failed() {
        for (const auto& alloc : failed_)
            if (const auto sent = stop(alloc); !sent)
                return fail(in_, "Allocation {}: {}", id(alloc.id()), sent.error());
        for (const auto& alloc : failed_)
            if (const auto running = wait_until_running(alloc, true); !running)
                return fail(in_, "Allocation {}: {}", id(alloc.id()), running.error());
        return kExitOk;
    }

    // Waits for the health of what has replaced the failed allocations, unless the servers are too old to
    // tell.
    size_t count_unhealthy_replacements() {
        size_t unhealthy = 0;
        for (const auto& alloc : failed_) {
            if (in_.given("batch-size") || !pacer_.progress(alloc.id())) break;
            const auto healthy = pacer_.wait_until_healthy(alloc.id());
            if (!healthy) fail(in_, "Allocation {}: {}", id(alloc.id()), healthy.error());
            unhealthy += healthy ? 0 : 1;
        }
        return unhealthy;
    }

    // Returns true if an update, a drain or the loss of its node has stopped the allocation. Its replacement
    // has new processes anyway.
    bool is_superseded(const Stub& before) {
        model::Allocation alloc;
        return client_.get_message("/v1/allocation/" + before.id(), alloc, scope_) &&
               model::server_terminal(alloc) && alloc.client_status() != model::kAllocClientFailed;
    }

    // Restarts a batch of allocations, and returns how many of them failed to restart.
    size_t restart_batch(std::span<const Stub> batch) {
        std::vector<Status> results;
        const bool moves = in_.on("reschedule");
        for (const auto& alloc : batch) results.push_back(moves ? stop(alloc) : restart(alloc));
        size_t failed = 0;
        for (size_t i = 0; i < batch.size(); ++i) {
            if (results[i]) results[i] = wait_until_running(batch[i], moves);
            if (!results[i] && !moves && is_superseded(batch[i])) {
                output(fmt::format("Allocation {} has been stopped meanwhile", id(batch[i].id())));
                continue;
            }
            if (results[i] && was_healthy_.contains(batch[i].id()))
                results[i] = pacer_.wait_until_healthy(batch[i].id());
            if (results[i]) continue;
            ++failed;
            fail(in_, "Allocation {}: {}", id(batch[i].id()), results[i].error());
        }
        return failed;
    }

    Status restart(const Stub& alloc) {
        for (const auto& task : tasks_.empty() ? std::vector<std::string>{""} : tasks_) {
            if (!task.empty() && !alloc.task_states().contains(task)) continue;
            const auto what = !task.empty()         ? "task " + quoted(task)
                              : in_.on("all-tasks") ? "all tasks"
                                                    : "running tasks";
            output(fmt::format("Restarting {} in allocation {} for group {}", what, id(alloc.id()),
                               quoted(alloc.task_group())));
            model::AllocationRestartRequest request;
            request.set_task_name(task);
            request.set_all_tasks(in_.on("all-tasks"));
            const auto sent = client_.put(fmt::format("/v1/client/allocation/{}/restart", alloc.id()),
                                          model::json::encode(request), scope_);
            if (!sent) return sent.error();
        }
        return {};
    }

    Status stop(const Stub& alloc) {
        output(fmt::format("Rescheduling allocation {} for group {}", id(alloc.id()),
                           quoted(alloc.task_group())));
        const auto sent =
            client_.put(fmt::format("/v1/allocation/{}/stop", alloc.id()), "",
                        {scope_[0], {"no_shutdown_delay", true_or_false(in_.on("no-shutdown-delay"))}});
        return sent ? Status() : Status(sent.error());
    }

    // Returns true if every selected task that was running has restarted or finished.
    bool has_restarted(const Stub& before, const model::Allocation& alloc) const {
        return std::all_of(before.task_states().begin(), before.task_states().end(), [&](const auto& task) {
            const auto& [name, then] = task;
            const auto now = alloc.task_states().find(name);
            if (then.state() != model::kTaskStateRunning || now == alloc.task_states().end() ||
                (!tasks_.empty() && std::ranges::count(tasks_, name) == 0))
                return true;
            return now->second.state() == model::kTaskStateDead ||
                   (now->second.state() == model::kTaskStateRunning &&
                    now->second.restarts() > then.restarts());
        });
    }

    // Waits until the allocation or its replacement is running, so that two batches are never down at once.
    Status wait_until_running(const Stub& before, bool moves) {
        std::string followed = before.id();
        const int64_t began = mono_now();
        Status pending;
        for (uint64_t index = 0;;) {
            DROVER_TRY(const auto reply, retry_while_unavailable([&] {
                           return client_.get(
                               "/v1/allocation/" + followed,
                               {scope_[0], {"index", std::to_string(index)}, {"wait", "2000ms"}});
                       }));
            model::Allocation alloc;
            DROVER_CHECK(model::json::decode(reply.body, alloc));
            index = reply.index();
            const bool leaves = moves && followed == before.id();
            if (leaves && !alloc.next_allocation().empty()) {
                followed = alloc.next_allocation();
                index = 0;
                output(fmt::format("Allocation {} replaced by {}", id(before.id()), id(followed)));
            } else if (leaves) {
                // The evaluation may have ended since the allocation was read, so that is read once more.
                DROVER_CHECK(pending);
                if (model::terminal(alloc)) pending = check_replacement_pending();
                if (!pending) index = 0;
            } else if (alloc.client_status() == model::kAllocClientComplete &&
                       !model::server_terminal(alloc)) {
                return {};
            } else if (model::terminal(alloc) || alloc.client_status() == model::kAllocClientUnknown) {
                return make_error(Code::Aborted, "{} is not running: its status is {}", id(followed),
                                  alloc.client_status());
            } else if (alloc.client_status() == model::kAllocClientRunning &&
                       (followed != before.id() || has_restarted(before, alloc))) {
                return {};
            } else if (was_healthy_.contains(before.id()) &&
                       alloc.client_status() == model::kAllocClientPending) {
                return {};  // it has stopped, and the wait for its health has a deadline
            } else if (paced_ && mono_now() - began > timeout_ns_) {
                return make_error(Code::Aborted,
                                  "it is not running after {} (healthy_deadline); see drover health",
                                  format_duration(timeout_ns_));
            }
        }
    }

    Status check_replacement_pending() {
        DROVER_TRY(const auto evals,
                   get_list<model::Evaluation>(client_, job_path(job_.id, "/evaluations"), scope_));
        if (std::ranges::any_of(evals,
                                [](const auto& eval) { return eval.status() == model::kEvalStatusPending; }))
            return {};
        return make_error(Code::Aborted, "it stopped and was not replaced; see drover job status {}",
                          job_.id);
    }

    Invocation& in_;
    api::Client& client_;
    const JobName& job_;
    const api::QueryParams scope_;
    const std::vector<std::string> tasks_;
    RestartPacer pacer_{client_, scope_, [this](std::string_view text) { output(text); }};
    bool paced_ = false;
    std::set<std::string> was_healthy_;  // of a paced restart, which waits until these are healthy again
    std::vector<Stub> failed_;
    int64_t timeout_ns_ = 0;
};

int job_restart(Invocation& in) {
    const auto size_text = in.text("batch-size");
    const bool percent = size_text.ends_with('%');
    const auto size = parse_uint(percent ? size_text.substr(0, size_text.size() - 1) : size_text);
    if (!size || *size == 0 || *size > (percent ? 100 : INT32_MAX))
        return fail(in, "-batch-size is {}, expected a positive number or a percentage up to 100%",
                    quoted(size_text));
    std::optional<int64_t> wait;
    if (const auto text = in.text("batch-wait"); text != "ask") {
        wait = parse_duration(text).value_or(-1);
        if (*wait < 0) return fail(in, "-batch-wait is {}, expected a duration or \"ask\"", quoted(text));
    }
    if (in.text("on-error") != "ask" && in.text("on-error") != "fail")
        return fail(in, "-on-error is {}, expected \"ask\" or \"fail\"", quoted(in.text("on-error")));
    if (in.given("task") && (in.on("all-tasks") || in.on("reschedule")))
        return fail_text(in, "-task cannot be combined with -all-tasks or -reschedule");
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto job = resolve_job(in, *client, in.args[0], "Error querying job prefix");
    if (!job) return kExitError;
    if (!job->exact && !in.on("yes"))
        if (const auto refused =
                refusal(in, fmt::format("Are you sure you want to restart job {}?", quoted(job->id)),
                        "Cancelling job restart"))
            return *refused;
    return JobRestart(in, *client, *job).run(percent ? *size : 0, *size, wait);
}

}  // namespace

std::vector<Command> job_restart_commands() {
    return {
        {.name = "job restart",
         .synopsis = "Restarts a job's allocations in batches",
         .usage = "[options] <job>",
         .description =
             "Restarts the tasks of running allocations in place, or replaces the allocations "
             "with -reschedule. A service or system job restarts one allocation at a time, and the "
             "command exits with 1 at the first healthy one that does not recover. A service's failed "
             "allocations are replaced. "
             "With -batch-size, each batch must only be running again. If the command is "
             "interrupted, the remaining allocations are not restarted.",
         .flags = {{"all-tasks", kBool, "Also restart tasks that have finished."},
                   {"batch-size", kText,
                    "The allocations per batch, as a number or a percentage. Skips the waits for health.",
                    "1"},
                   {"batch-wait", kText, "The delay between batches, or \"ask\" to prompt.", "0s"},
                   {"group", kList, "Restart only this group's allocations."},
                   {"task", kList, "Restart only this task."},
                   {"reschedule", kBool, "Stop the allocations and schedule replacements."},
                   {"no-shutdown-delay", kBool,
                    "With -reschedule, ignore the shutdown_delay of groups and tasks."},
                   {"on-error", kText, "What to do after a batch fails: \"ask\" or \"fail\".", "ask"},
                   kVerbose,
                   kYes},
         .args = one_argument("<job>"),
         .run = job_restart,
         .destroys_work = true},
    };
}

}  // namespace drover::cli
