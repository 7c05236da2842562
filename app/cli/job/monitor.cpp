// SPDX-License-Identifier: Apache-2.0
#include "cli/job/monitor.h"

#include <thread>

#include "base/clock.h"
#include "base/escape.h"
#include "base/strings.h"
#include "cli/framework/follow.h"
#include "cli/job/deployment_view.h"
#include "cli/job/health_view.h"
#include "cli/job/queue_command.h"
#include "cli/output/show.h"
#include "model/dependencies.h"
#include "model/status.h"
#include "proto/cluster/scaling.pb.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int kExitNotPlaced = 2;
constexpr size_t kAllocsNamedMax = 10;
constexpr std::string_view kPollWait = "1000ms";

// The commands that start or stop a job show its health on a terminal, in place of its evaluations.
bool shows_live_view(const Invocation& in) {
    constexpr std::string_view kCommands[] = {"job revert", "job run", "job scale", "job start", "job stop"};
    return in.io.columns && std::ranges::contains(kCommands, in.command().name) && !in.on("verbose");
}

class EvalMonitor {
 public:
    EvalMonitor(Invocation& in, api::Client& client) : in_(in), client_(client), length_(id_length(in)) {}

    int run(std::string eval_id);

 private:
    void log_line(std::string_view text) {
        if (!live_) in_.io.line(text);
    }
    void headline(std::string_view text) { log_line(in_.io.bold(fmt::format("==> {}: {}", now(), text))); }
    void output(std::string_view text) { log_line(fmt::format("    {}: {}", now(), text)); }
    std::string now() const { return format_time(in_.io.clock()); }
    std::string id(std::string_view text) const { return quoted(limit_id(text, length_)); }

    bool poll(const std::string& eval_id, model::Evaluation& eval);
    std::optional<model::Deployment> ended_deployment(const model::Evaluation& eval);
    void show_changes(const model::Evaluation& eval, const std::vector<model::AllocationListStub>& allocs);
    struct Change {
        const model::AllocationListStub* alloc;
        std::string details;
    };
    void show_change(const std::string& what, const std::vector<Change>& changes);
    void show_end(const model::Evaluation& eval);
    bool lowered_count(const model::Evaluation& eval);
    bool leaves_service_dead(const model::Evaluation& eval);
    int finish_without_deployment(const model::Evaluation& eval);
    Result<std::string> await_dependencies(const model::Evaluation& eval);

    Invocation& in_;
    api::Client& client_;
    const size_t length_;
    const bool live_ = shows_live_view(in_);
    struct Seen {  // of the evaluation that is followed now
        std::string status = "pending";
        std::string job;
        std::string node;
        std::string deployment;
        std::map<std::string, std::string> allocs;  // client status by id
        uint64_t index = 0;
        bool not_placed = false;
    };
    Seen seen_;
};

// One look at the evaluation and its allocations; waits for a change of the evaluation.
bool EvalMonitor::poll(const std::string& eval_id, model::Evaluation& eval) {
    api::QueryParams query = {{"index", std::to_string(seen_.index)}, {"wait", std::string(kPollWait)}};
    auto reply = retry_while_unavailable([&] {
        return client_.get("/v1/evaluation/" + api::escape_segment(eval_id),
                           seen_.index > 0 ? query : api::QueryParams());
    });
    auto read = reply ? model::json::decode(reply->body, eval) : Status(reply.error());
    if (!read) return fail(in_, "Error reading evaluation: {}", read.error()), false;
    bool same = reply->index() == seen_.index;
    seen_.index = reply->index();
    auto allocs = retry_while_unavailable([&] {
        return get_list<model::AllocationListStub>(client_,
                                                   fmt::format("/v1/evaluation/{}/allocations", eval_id));
    });
    if (!allocs) return fail(in_, "Error reading allocations: {}", allocs.error()), false;
    show_changes(eval, *allocs);
    // A server without blocking queries would be asked as fast as it answers.
    if (same && !model::eval_terminal(eval.status()))
        std::this_thread::sleep_for(std::chrono::milliseconds(100));
    return true;
}

// A line each, but one that counts for more than fit on a screen.
void EvalMonitor::show_change(const std::string& what, const std::vector<Change>& changes) {
    if (changes.size() <= kAllocsNamedMax) {
        for (const auto& change : changes)
            output(fmt::format("Allocation {} {}{}", id(change.alloc->id()), what, change.details));
        return;
    }
    std::set<std::string> nodes, groups;
    for (const auto& change : changes) {
        nodes.insert(change.alloc->node_id());
        groups.insert(change.alloc->task_group());
    }
    const auto on = nodes.size() == 1 ? "node " + id(*nodes.begin()) : fmt::format("{} nodes", nodes.size());
    const auto of =
        groups.size() == 1 ? "group " + quoted(*groups.begin()) : fmt::format("{} groups", groups.size());
    output(fmt::format("{} allocations {}: {}, {}", changes.size(), what, on, of));
}

void EvalMonitor::show_changes(const model::Evaluation& eval,
                               const std::vector<model::AllocationListStub>& allocs) {
    if (seen_.node.empty() && !eval.node_id().empty())
        output(fmt::format("Evaluation triggered by node {}", id(eval.node_id())));
    if (seen_.job.empty() && !eval.job_id().empty())
        output(fmt::format("Evaluation triggered by job {}", quoted(eval.job_id())));
    if (seen_.deployment.empty() && !eval.deployment_id().empty())
        output(fmt::format("Evaluation within deployment: {}", id(eval.deployment_id())));
    seen_.node = eval.node_id();
    seen_.job = eval.job_id();
    seen_.deployment = eval.deployment_id();
    std::map<std::string, std::vector<Change>> changes;
    for (const auto& alloc : allocs) {
        auto [it, fresh] = seen_.allocs.try_emplace(alloc.id(), alloc.client_status());
        const auto where =
            fmt::format(": node {}, group {}", id(alloc.node_id()), quoted(alloc.task_group()));
        if (fresh && alloc.create_index() < eval.create_index())
            changes["modified"].push_back({&alloc, where});
        else if (fresh && alloc.desired_status() == model::kAllocDesiredRun)
            changes["created"].push_back({&alloc, where});
        if (fresh || it->second == alloc.client_status()) continue;
        auto why = alloc.client_description().empty()
                       ? ""
                       : fmt::format(" ({})", visible(alloc.client_description()));
        changes[fmt::format("status changed: {} -> {}", quoted(it->second), quoted(alloc.client_status()))]
            .push_back({&alloc, why});
        it->second = alloc.client_status();
    }
    for (const auto& [what, changed] : changes) show_change(what, changed);
    if (seen_.status != eval.status() && eval.status() != model::kEvalStatusPending)
        output(
            fmt::format("Evaluation status changed: {} -> {}", quoted(seen_.status), quoted(eval.status())));
    seen_.status = eval.status();
}

void EvalMonitor::show_end(const model::Evaluation& eval) {
    auto finished =
        fmt::format("Evaluation {} finished with status {}", id(eval.id()), quoted(eval.status()));
    if (eval.status() == model::kEvalStatusComplete && !eval.status_description().empty())
        finished += fmt::format(" ({})", eval.status_description());
    if (eval.failed_tg_allocs().empty()) return headline(finished);
    seen_.not_placed = true;
    headline(finished + " but failed to place all allocations:");
    std::map<std::string, const model::AllocationMetric*> groups;
    for (const auto& [name, metrics] : eval.failed_tg_allocs()) groups[name] = &metrics;
    for (const auto& [name, metrics] : groups) {
        output(failed_group_title(name, *metrics));
        log_line(metrics_text(*metrics, false, "      "));
        // The job's health has the cause, but not these figures. A batch job has its place in the queue.
        if (live_ && eval.type() != model::kJobTypeBatch)
            in_.io.line(fmt::format("{}\n{}", failed_group_title(name, *metrics),
                                    metrics_text(*metrics, false, "  ")));
    }
    if (eval.blocked_eval().empty()) return;
    output(fmt::format("Evaluation {} {}", id(eval.blocked_eval()), waits_for(eval)));
    model::Evaluation blocked;
    if (!live_ && eval.type() == model::kJobTypeBatch &&
        client_.get_message("/v1/evaluation/" + eval.blocked_eval(), blocked))
        for (const auto& line : queue_explanation(client_, blocked, in_.io.clock())) output(line);
}

// Returns the evaluation's deployment if it had ended before the evaluation was created.
std::optional<model::Deployment> EvalMonitor::ended_deployment(const model::Evaluation& eval) {
    model::Deployment deployment;
    const auto read = retry_while_unavailable([&] {
        return client_.get_message("/v1/deployment/" + api::escape_segment(seen_.deployment), deployment);
    });
    if (!read || model::deployment_active(deployment.status()) ||
        deployment.modify_index() >= eval.create_index())
        return std::nullopt;
    return deployment;
}

// Waits while dependencies keep a service from being deployed. Returns the ID of the evaluation that follows,
// if any.
Result<std::string> EvalMonitor::await_dependencies(const model::Evaluation& eval) {
    const auto command = in_.command().name;
    if ((command != "job run" && command != "job start" && command != "job revert") ||
        eval.type() != model::kJobTypeService || eval.status() != model::kEvalStatusComplete ||
        eval.status_description().empty())
        return std::string();
    const api::QueryParams scope = {{"namespace", eval.namespace_()}};
    if (live_) in_.io.line(fmt::format("{}: {}", eval.job_id(), eval.status_description()));
    for (;; std::this_thread::sleep_for(std::chrono::milliseconds(500))) {
        model::JobSummary summary;
        DROVER_CHECK(retry_while_unavailable(
            [&] { return client_.get_message(job_path(eval.job_id(), "/summary"), summary, scope); }));
        if (summary.dependencies().empty()) return std::string();
        const auto status = model::dependencies_status(&summary);
        if (status == model::kDependencyMet) break;
        if (status == model::kDependencyUnsatisfiable)
            return make_error(Code::FailedPrecondition,
                              "The deployment is {}. Repair that job, and then submit this one again.",
                              model::describe_dependencies(summary));
    }
    DROVER_TRY(const auto evals,
               get_list<model::Evaluation>(client_, job_path(eval.job_id(), "/evaluations"), scope));
    for (const auto& next : evals)
        if (next.triggered_by() == model::kTriggerJobRegister && next.create_index() > eval.create_index())
            return next.id();
    return std::string();
}

bool EvalMonitor::lowered_count(const model::Evaluation& eval) {
    cluster::JobScaleStatusResponse status;
    if (!client_.get_message(job_path(eval.job_id(), "/scale"), status, {{"namespace", eval.namespace_()}}))
        return false;
    for (const auto& [name, group] : status.task_groups())
        for (const auto& event : group.events())
            if (event.eval_id() == eval.id()) return event.count() < event.previous_count();
    return false;
}

// Returns true, and says why, if a command that should start a service has placed nothing, and all of its
// allocations have failed.
bool EvalMonitor::leaves_service_dead(const model::Evaluation& eval) {
    const auto command = in_.command().name;
    const bool should_start = command == "job run" || command == "job start" || command == "job scale";
    if (!should_start || eval.type() != model::kJobTypeService || !seen_.allocs.empty() || seen_.not_placed)
        return false;
    const auto job = read_job_health(client_, eval.namespace_(), eval.job_id());
    if (!job || job->health().status() != "failed") return false;
    if (command == "job scale" && lowered_count(eval)) return false;
    fail(
        in_,
        "Nothing was started: the job's allocations have failed, and its reschedule policy allows no attempt "
        "now.\nTo replace them, run: drover job restart {}",
        visible(eval.job_id()));
    return true;
}

int EvalMonitor::finish_without_deployment(const model::Evaluation& eval) {
    const bool dead = leaves_service_dead(eval);
    const bool waits_for_end = in_.declares("wait") && in_.on("wait");
    if (live_ && !waits_for_end) summarize_job(in_, client_, eval.namespace_(), eval.job_id());
    if (dead) return kExitError;
    return seen_.not_placed ? kExitNotPlaced : kExitOk;
}

int EvalMonitor::run(std::string eval_id) {
    model::Evaluation eval;
    while (true) {
        headline(fmt::format("Monitoring evaluation {}", id(eval_id)));
        seen_ = {};
        do {
            eval.Clear();
            if (!poll(eval_id, eval)) return kExitError;
        } while (!model::eval_terminal(eval.status()));
        show_end(eval);
        const auto released = await_dependencies(eval);
        if (!released) return fail_text(in_, released.error());
        if (!released->empty()) eval.set_next_eval(*released);
        if (eval.next_eval().empty()) break;
        if (eval.wait() > 0)
            headline(fmt::format("Monitoring next evaluation {} in {}", id(eval.next_eval()),
                                 format_duration(eval.wait())));
        eval_id = eval.next_eval();
    }
    if (eval.triggered_by() == model::kTriggerJobDeregister) {
        if (live_)
            in_.io.line(fmt::format("{} is stopped. Any running tasks are shutting down.", eval.job_id()));
        return seen_.not_placed ? kExitNotPlaced : kExitOk;
    }
    if (seen_.deployment.empty()) return finish_without_deployment(eval);
    if (const auto ended = ended_deployment(eval)) {
        // Repeating a failed `job run`, as CI does, must not report success.
        model::Job job;
        if (in_.command().name != "job run" || ended->status() != model::kDeploymentFailed ||
            !client_.get_message(job_path(eval.job_id(), ""), job, {{"namespace", eval.namespace_()}}) ||
            job.version() != ended->job_version() || job.stable())
            return finish_without_deployment(eval);
        return fail(in_,
                    "The job is unchanged, and the deployment of its version {} has failed. Nothing was "
                    "retried.\nSubmit a changed job, or {}",
                    job.version(),
                    job.version() > 0
                        ? fmt::format("revert with: drover job revert {} VERSION", visible(job.id()))
                        : fmt::format("try again with: drover job restart {}", visible(job.id())));
    }
    headline(fmt::format("Monitoring deployment {}", id(seen_.deployment)));
    auto status = monitor_deployment(in_, client_, seen_.deployment, "    ");
    if (!status) return fail(in_, "Error monitoring deployment: {}", status.error());
    // What could not be placed at first was placed by the time a deployment succeeds.
    return *status == model::kDeploymentSuccessful ? kExitOk : kExitError;
}

bool auto_reverts(const model::Deployment& deployment) {
    for (const auto& [name, state] : deployment.task_groups())
        if (state.auto_revert()) return true;
    return false;
}

// The deployment that a failed one with auto_revert has led to; empty when none comes.
std::string rollback_of(api::Client& client, const model::Deployment& failed) {
    constexpr int kTries = 20;
    for (int i = 0; i < kTries; ++i) {
        model::Deployment latest;
        auto status = client.get_message(job_path(failed.job_id(), "/deployment"), latest);
        if (status && !latest.id().empty() && latest.id() != failed.id() &&
            latest.job_version() != failed.job_version())
            return latest.id();
        std::this_thread::sleep_for(std::chrono::milliseconds(250));
    }
    return "";
}

}  // namespace

int monitor_eval(Invocation& in, api::Client& client, const std::string& eval_id) {
    return EvalMonitor(in, client).run(eval_id);
}

int follow(Invocation& in, api::Client& client, const std::string& eval_id) {
    if (eval_id.empty()) return kExitOk;
    if (!in.on("detach")) return monitor_eval(in, client, eval_id);
    in.io.line(fmt::format("Evaluation ID: {}", eval_id));
    return kExitOk;
}

Result<std::string> monitor_deployment(Invocation& in, api::Client& client, const std::string& deployment_id,
                                       std::string_view line_prefix) {
    const bool live = shows_live_view(in);
    const auto view = live ? live_deployment(in, client) : deployment_log(in, client, line_prefix);
    uint64_t index = 0;
    while (true) {
        api::QueryParams query;
        if (index > 0) query = {{"index", std::to_string(index)}, {"wait", live ? "500ms" : "2000ms"}};
        DROVER_TRY(auto reply, retry_while_unavailable([&] {
                       return client.get("/v1/deployment/" + api::escape_segment(deployment_id), query);
                   }));
        model::Deployment deployment;
        DROVER_CHECK(model::json::decode(reply.body, deployment));
        bool same = reply.index() == index;
        index = reply.index();
        DROVER_CHECK(view->show(deployment));
        if (!model::deployment_active(deployment.status())) {
            if (deployment.status() != model::kDeploymentFailed || !auto_reverts(deployment))
                return deployment.status();
            auto next = rollback_of(client, deployment);
            if (next.empty()) return deployment.status();
            if (live) in.io.line("Rolling back:");
            DROVER_TRY(auto ignored, monitor_deployment(in, client, next, line_prefix));
            in.io.warn_line(fmt::format("Version {} failed. The last deployment above is its rollback.",
                                        deployment.job_version()));
            if (live) in.io.line("For the cause: drover job status " + shell_word(deployment.job_id()));
            return deployment.status();  // the rollback's success is not this job version's
        }
        if (same) std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }
}

}  // namespace drover::cli
