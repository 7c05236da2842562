// SPDX-License-Identifier: Apache-2.0
#include "cli/job/deployment_view.h"

#include <ranges>
#include <set>

#include "base/strings.h"
#include "cli/framework/follow.h"
#include "cli/job/health_view.h"
#include "cli/job/queue_command.h"
#include "cli/job/task_failure.h"
#include "cli/output/show.h"
#include "model/status.h"

namespace drover::cli {
namespace {

using AllocStubs = std::vector<model::AllocationListStub>;

constexpr std::string_view kUpdateWaiting = "update-waiting";

// Returns true if all canaries are healthy, and only a person can promote them.
bool waits_for_promotion(const model::Deployment& deployment) {
    bool by_hand = false;
    for (const auto& [name, group] : deployment.task_groups()) {
        if (group.desired_canaries() == 0 || group.promoted()) continue;
        if (group.healthy_allocs() < group.desired_canaries()) return false;
        by_hand |= !group.auto_promote();
    }
    return by_hand && deployment.status() == model::kDeploymentRunning;
}

std::string promotion_note(const Invocation& in, const model::Deployment& deployment,
                           std::string_view prefix) {
    return fmt::format(
        "{0}The canaries are healthy and await promotion. In another terminal, run one of:\n"
        "{0}  drover deployment promote {1}   # update the remaining allocations\n"
        "{0}  drover deployment fail {1}      # stop the canaries",
        prefix, limit_id(deployment.id(), id_length(in)));
}

Result<AllocStubs> deployment_allocs(api::Client& client, const model::Deployment& deployment) {
    return get_list<model::AllocationListStub>(client, "/v1/deployment/allocations/" + deployment.id());
}

const model::AllocationListStub* find_alloc_stub(const AllocStubs& allocs, const std::string& id) {
    const auto found = std::ranges::find(allocs, id, &model::AllocationListStub::id);
    return found == allocs.end() ? nullptr : &*found;
}

// Omits the problems of earlier versions, which the deployment may be about to correct.
std::vector<JobProblem> deployment_problems(api::Client& client, const model::Deployment& deployment,
                                            const AllocStubs& allocs) {
    if (deployment.status() == model::kDeploymentSuccessful) return {};
    const auto job = read_job_health(client, deployment.namespace_(), deployment.job_id());
    auto problems = job ? job_problems(job->health()) : std::vector<JobProblem>();
    std::erase_if(problems, [&](const JobProblem& problem) {
        return !problem.alloc_id.empty() && problem.kind != kUpdateWaiting &&
               !find_alloc_stub(allocs, problem.alloc_id);
    });
    return problems;
}

// Returns a command such as "drover job status web", with the namespace unless that is the default one.
std::string job_command(const Invocation& in, std::string_view command, const std::string& ns,
                        const std::string& id) {
    const bool needs_flag = in.given("namespace") || (ns != "default" && !ns.empty());
    return fmt::format("drover job {} {}{}", command, needs_flag ? fmt::format("-namespace {} ", ns) : "",
                       shell_word(id));
}

class DeploymentLog : public DeploymentView {
 public:
    DeploymentLog(Invocation& in, api::Client& client, std::string_view prefix)
        : in_(in), client_(client), prefix_(prefix), printer_(in.io, prefix_ + "\n") {}

    Status show(const model::Deployment& deployment) override {
        const ShowOptions options{id_length(in_) == kFullId, in_.io.clock()};
        auto block = deployment_text(deployment, options, in_.io.bold("Deployed"));
        const auto read_allocs = [&] { return deployment_allocs(client_, deployment); };
        const auto allocs = options.verbose ? retry_while_unavailable(read_allocs) : read_allocs();
        if (options.verbose) {
            if (!allocs) return allocs.error();
            block += fmt::format("\n\n{}\n{}", in_.io.bold("Allocations"), allocs_table(*allocs, options));
        }
        if (std::exchange(shown_, block) != block)
            printer_.print(fmt::format("{}\n{}", format_time(in_.io.clock()), block));
        if (allocs && deployment.status() != model::kDeploymentSuccessful) {
            report_first_failure(*allocs);
            for (const auto& problem : deployment_problems(client_, deployment, *allocs))
                report(problem, *allocs);
        }
        if (waits_for_promotion(deployment) && !std::exchange(promotion_asked_, true))
            printer_.note(promotion_note(in_, deployment, prefix_));
        return {};
    }

 private:
    void report_first_failure(const AllocStubs& allocs) {
        if (failure_shown_) return;
        const auto text = failure_report(in_, client_, allocs, prefix_);
        failure_shown_ = !text.empty();
        if (failure_shown_) printer_.note(text);
    }

    void report(const JobProblem& problem, const AllocStubs& allocs) {
        if (problem.kind == kUpdateWaiting) {
            if (std::exchange(update_wait_, problem.description) != problem.description)
                printer_.note(prefix_ + problem.description);
            return;
        }
        // The evaluation has reported what could not be placed.
        if (!find_alloc_stub(allocs, problem.alloc_id) || !reported_kinds_.insert(problem.kind).second)
            return;
        printer_.note(fmt::format("{}{}: Allocation {}: {}", prefix_, format_time(in_.io.clock()),
                                  quoted(limit_id(problem.alloc_id, id_length(in_))), problem.description));
    }

    Invocation& in_;
    api::Client& client_;
    const std::string prefix_;
    BlockPrinter printer_;
    std::string shown_, update_wait_;
    std::set<std::string> reported_kinds_;
    bool failure_shown_ = false, promotion_asked_ = false;
};

// Says what an allocation that is not healthy yet is doing.
std::string alloc_activity(const model::AllocationListStub& alloc) {
    const model::TaskEvent* latest = nullptr;
    for (const auto& [name, task] : alloc.task_states()) {
        if (task.state() != model::kTaskStatePending || task.events().empty()) continue;
        const auto& event = *task.events().rbegin();
        if (!latest || event.time() > latest->time()) latest = &event;
    }
    if (latest && latest->start_delay() >= kSecond)
        return "Task restarting in " + format_duration(latest->start_delay() / kSecond * kSecond);
    if (latest) return replace_all(latest->display_message(), "\n", " ");
    if (alloc.client_status() != model::kAllocClientRunning) return alloc.client_status();
    return alloc.deployment_status().has_healthy() ? "running, but unhealthy" : "running, not yet healthy";
}

class LiveDeployment : public DeploymentView {
 public:
    LiveDeployment(Invocation& in, api::Client& client) : in_(in), client_(client), printer_(in.io, "") {}

    Status show(const model::Deployment& deployment) override {
        const auto& id = deployment.job_id();
        if (deployment.status() == model::kDeploymentSuccessful) {
            const auto location = job_location(client_, deployment.namespace_(), id);
            printer_.print(location.empty() ? id + " is deployed, and has no running allocation"
                                            : wrapped(fmt::format("{} is healthy {}", id, location), 0));
            return {};
        }
        const bool active = model::deployment_active(deployment.status());
        const auto allocs = deployment_allocs(client_, deployment).value_or(AllocStubs());
        // An ended deployment keeps its last known problem, which a rollback may have removed from the job.
        if (auto text = problems_text(deployment, allocs); active || !text.empty())
            problems_ = std::move(text);
        auto block = in_.io.bold(headline(deployment));
        if (active) block += allocs_text(allocs);
        block += problems_;
        if (waits_for_promotion(deployment)) block += "\n" + promotion_note(in_, deployment, "");
        if (active)
            block += problems_.empty()
                         ? "\nCtrl-C stops watching, and leaves the job in place."
                         : "\nCtrl-C stops watching. You can then correct the job, and run it again.";
        else
            block += "\nFor details: " + job_command(in_, "status", deployment.namespace_(), id);
        if (std::exchange(shown_, block) != block) printer_.print(block);
        return {};
    }

 private:
    std::string wrapped(std::string_view text, size_t indent) const {
        return wrap_text(text, indent, in_.io.width());
    }

    std::string headline(const model::Deployment& deployment) const {
        const auto subject = fmt::format("{}, version {}", deployment.job_id(), deployment.job_version());
        if (!model::deployment_active(deployment.status()))
            return fmt::format("{}: {}", subject, deployment.status_description());
        int64_t healthy = 0, desired = 0;
        for (const auto& [name, group] : deployment.task_groups()) {
            healthy += group.healthy_allocs();
            desired += group.desired_total();
        }
        const bool runs = deployment.status() == model::kDeploymentRunning;
        return fmt::format("{}: {}, {}/{} healthy ({})", subject, runs ? "deploying" : deployment.status(),
                           healthy, desired, format_duration((in_.io.clock() - began_) / kSecond * kSecond));
    }

    std::string allocs_text(const AllocStubs& allocs) const {
        constexpr int kAllocsShownMax = 4;
        std::set<std::string> lines;
        for (const auto& alloc : allocs) {
            if (alloc.deployment_status().healthy() || !alloc.next_allocation().empty() ||
                alloc.desired_status() != model::kAllocDesiredRun)
                continue;
            lines.insert(fmt::format("{}[{}] on {}: {}", alloc.task_group(), model::alloc_index(alloc.name()),
                                     alloc.node_name(), alloc_activity(alloc)));
        }
        std::string text;
        for (const auto& line : lines | std::views::take(kAllocsShownMax)) text += "\n" + wrapped(line, 2);
        if (std::ssize(lines) > kAllocsShownMax)
            text += fmt::format("\n  and {} more", std::ssize(lines) - kAllocsShownMax);
        return text;
    }

    std::string problems_text(const model::Deployment& deployment, const AllocStubs& allocs) {
        const auto problems = deployment_problems(client_, deployment, allocs);
        if (problems.empty()) return "";
        const auto& first = problems.front();
        // A correct program also refuses connections until it has started.
        constexpr int64_t kUsualStartNs = 10 * kSecond;
        if (model::deployment_active(deployment.status()) && in_.io.clock() - began_ < kUsualStartNs &&
            first.description.contains("connection refused"))
            return "";
        const auto* alloc = find_alloc_stub(allocs, first.alloc_id);
        const auto task = first.task.empty() && alloc ? task_failure(*alloc).task : first.task;
        // The log is read once for each problem, because its node may be slow.
        if (const auto key = first.alloc_id + first.description; std::exchange(log_key_, key) != key)
            log_ = task.empty() ? "" : log_tail(in_, client_, first.alloc_id, task, "");
        return problems_with_advice(problems, in_.io.width()) + log_;
    }

    Invocation& in_;
    api::Client& client_;
    BlockPrinter printer_;
    const int64_t began_ = in_.io.clock();
    std::string shown_, problems_, log_key_, log_;
};

}  // namespace

std::unique_ptr<DeploymentView> deployment_log(Invocation& in, api::Client& client,
                                               std::string_view line_prefix) {
    return std::make_unique<DeploymentLog>(in, client, line_prefix);
}

std::unique_ptr<DeploymentView> live_deployment(Invocation& in, api::Client& client) {
    return std::make_unique<LiveDeployment>(in, client);
}

void summarize_job(Invocation& in, api::Client& client, const std::string& ns, const std::string& job_id) {
    // Long enough for a cached image or a command to start, or for a wrong name to be refused.
    const int64_t deadline = mono_now() + 3 * kSecond;
    auto job = read_job_health(client, ns, job_id);
    const auto is_starting = [&] {
        return job && (job->health().status() == "starting" || job->health().status() == "pending");
    };
    for (; is_starting() && mono_now() < deadline; job = read_job_health(client, ns, job_id))
        std::this_thread::sleep_for(std::chrono::milliseconds(200));
    if (!job)
        return in.io.line(
            fmt::format("{} is submitted. To see it: {}", job_id, job_command(in, "status", ns, job_id)));
    const auto& health = job->health();
    const auto say = [&](std::string_view text) { in.io.line(wrap_text(text, 0, in.io.width())); };
    const bool is_run = model::runs_to_completion(job->type());
    const auto location = health.running() > 0 ? job_location(client, ns, job_id) : "";
    if (!health.outcome().empty())
        say(fmt::format("{} has ended: {}", job_id, health.outcome()));
    else if (health.status() == "running" && !location.empty())
        say(fmt::format("{} is {} {}", job_id, is_run ? "running" : "healthy", location));
    else
        say(fmt::format("{} is {}, with {} of {} running", job_id, health_word(*job), health.running(),
                        health.desired()));
    if (const auto text = problems_with_advice(job_problems(health), in.io.width()); !text.empty())
        in.io.line(text.substr(1));
    if (!health.task().empty())
        if (const auto log = log_tail(in, client, health.alloc_id(), health.task(), ""); !log.empty())
            in.io.line(log.substr(1));
    if (!is_run) return;
    if (health.queued() > 0)
        for (const auto& line : queue_explanation(client, ns, job_id, in.io.clock())) say(line);
    in.io.line("For its output:  " + job_command(in, "logs -f", ns, job_id));
    if (health.outcome().empty()) in.io.line("For its outcome: " + job_command(in, "wait", ns, job_id));
}

}  // namespace drover::cli
