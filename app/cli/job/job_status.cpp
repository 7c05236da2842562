// SPDX-License-Identifier: Apache-2.0
// job status (and `status` without an id): the list of jobs, or all about one.
#include <set>

#include "base/clock.h"
#include "base/strings.h"
#include "cli/framework/namespace_hint.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/health_view.h"
#include "cli/job/queue_command.h"
#include "cli/job/run_ref.h"
#include "cli/job/task_failure.h"
#include "cli/output/format.h"
#include "cli/output/run_text.h"
#include "cli/output/show.h"
#include "model/dependencies.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// What is asked for one job, besides the job itself.
struct JobFacts {
    model::Job job;
    model::JobSummary summary;
    std::vector<model::AllocationListStub> allocs;
    std::vector<model::Evaluation> evals;
    model::Deployment deployment;  // empty id: none
};

class JobStatus {
 public:
    JobStatus(Invocation& in, api::Client& client) : in_(in), client_(client) {}

    int list();
    int show(const JobName& name);

 private:
    bool json() const { return wants_data(in_); }
    // Of every question about a job; "all" is for its allocations, other answers do not depend on it.
    api::QueryParams scope(const std::string& namespace_name) const {
        return {{"namespace", namespace_name}, {"all", true_or_false(in_.on("all-allocs"))}};
    }
    std::string one_as_json(const std::string& id, const std::string& namespace_name, Error& error);
    bool fetch(const JobName& name, JobFacts& facts);
    void show_basics(const JobFacts& facts, bool has_head);
    void show_dependencies(const JobFacts& facts);
    void show_head(const JobFacts& facts, const model::JobListStub& diagnosed);
    void show_health(const model::Job& job, const model::JobHealth& health);
    void show_children(const JobFacts& facts);
    void show_summary(const JobFacts& facts);
    void show_run(const model::Job& job);
    void show_evaluations(const JobFacts& facts);
    void show_failures(const JobFacts& facts);
    void show_notes(const JobFacts& facts);
    void show_deployment(const JobFacts& facts);
    void show_reschedules(const JobFacts& facts);
    void show_gpu_placement(const JobFacts& facts);
    void title(std::string_view text) { in_.io.line("\n" + in_.io.bold(text)); }

    Invocation& in_;
    api::Client& client_;
    const size_t length_ = id_length(in_);
    const bool verbose_ = length_ == kFullId;
};

int JobStatus::list() {
    const bool with_health = in_.io.out_is_terminal && !json();
    auto reply =
        client_.get("/v1/jobs", with_health ? api::QueryParams{{"health", "true"}} : api::QueryParams());
    if (!reply) return fail(in_, "Error querying jobs: {}", reply.error());
    auto jobs = read_list<model::JobListStub>(reply->body);
    if (!jobs) return fail(in_, "Error querying jobs: {}", jobs.error());
    if (json()) {
        std::string out = "[";
        for (const auto& job : *jobs) {
            Error error;
            auto text = one_as_json(job.id(), job.namespace_(), error);
            if (text.empty()) return fail(in_, "Error querying jobs: {}", error);
            out += (out.size() > 1 ? "," : "") + text;
        }
        return print_data(in_, out + "]");
    }
    if (jobs->empty()) {
        in_.io.line("No running jobs");
        warn_of_unknown_namespace(in_, client_);
        return kExitOk;
    }
    const bool with_namespace = client_.options().namespace_name == "*";
    in_.io.line(jobs->front().has_health() ? job_health_table(in_.io, *jobs, with_namespace)
                                           : jobs_table(*jobs, with_namespace));
    ui_hint(in_, client_, "View and manage Nomad jobs", "/ui/jobs");
    return kExitOk;
}

// The four parts under the names that Nomad's -json has; as the server sent them.
std::string JobStatus::one_as_json(const std::string& id, const std::string& namespace_name, Error& error) {
    constexpr std::pair<std::string_view, std::string_view> kParts[] = {{"Allocations", "/allocations"},
                                                                        {"Evaluations", "/evaluations"},
                                                                        {"LatestDeployment", "/deployment"},
                                                                        {"Summary", "/summary"}};
    std::string out = "{";
    for (const auto& [key, tail] : kParts) {
        auto reply = client_.get(job_path(id, tail), scope(namespace_name));
        if (!reply) {
            error = reply.error();
            return "";
        }
        out += fmt::format("{}\"{}\":{}", out.size() > 1 ? "," : "", key, reply->body);
    }
    return out + "}";
}

bool JobStatus::fetch(const JobName& name, JobFacts& facts) {
    const auto query = scope(name.namespace_name);
    auto failed = [&](std::string_view what, const Error& error) {
        return fail(in_, "Error querying {}: {}", what, error), false;
    };
    if (auto got = client_.get_message(job_path(name.id), facts.job, query); !got)
        return failed("job", got.error());
    if (in_.on("short")) return true;
    if (auto got = client_.get_message(job_path(name.id, "/summary"), facts.summary, query); !got)
        return failed("job summary", got.error());
    auto allocs = get_list<model::AllocationListStub>(client_, job_path(name.id, "/allocations"), query);
    if (!allocs) return failed("job allocations", allocs.error());
    facts.allocs = std::move(*allocs);
    auto evals = get_list<model::Evaluation>(client_, job_path(name.id, "/evaluations"), query);
    if (!evals) return failed("job evaluations", evals.error());
    facts.evals = std::move(*evals);
    std::sort(facts.evals.begin(), facts.evals.end(),
              [](auto& a, auto& b) { return a.create_index() > b.create_index(); });
    if (auto got = client_.get_message(job_path(name.id, "/deployment"), facts.deployment, query); !got)
        return failed("latest job deployment", got.error());
    return true;
}

void JobStatus::show_basics(const JobFacts& facts, bool has_head) {
    const auto& job = facts.job;
    std::vector<std::string> datacenters(job.datacenters().begin(), job.datacenters().end());
    auto status = job.status();
    if (job.stop()) status += " (stopped)";
    KeyValues pairs = {{"ID", job.id()},
                       {"Name", job.name()},
                       {"Submit Date", format_time(job.submit_time())},
                       {"Type", job.type()},
                       {"Priority", std::to_string(job.priority())},
                       {"Datacenters", join(datacenters, ",")},
                       {"Namespace", job.namespace_()},
                       {"Node Pool", job.node_pool()},
                       {"Status", status},
                       {"Periodic", true_or_false(model::is_periodic(job))},
                       {"Parameterized", true_or_false(model::is_parameterized(job))}};
    // "running" would contradict the head of a job that does not work.
    if (has_head)
        std::erase_if(pairs, [](const auto& pair) {
            const bool is_unset_flag = pair.first == "Periodic" || pair.first == "Parameterized";
            return pair.first == "Status" || (is_unset_flag && pair.second == "false");
        });
    if (model::is_periodic(job) && !model::is_parameterized(job))
        pairs.emplace_back("Next Periodic Launch", job.stop() ? "none (job stopped)"
                                                   : !model::is_periodic_active(job)
                                                       ? "none (enabled = false)"
                                                       : next_launch_text(job.periodic(), in_.io.clock()));
    in_.io.line(key_values(pairs));
}

void JobStatus::show_dependencies(const JobFacts& facts) {
    if (facts.summary.dependencies().empty()) return;
    std::vector<Row> rows = {{"Job ID", "After", "Status", "Outcome"}};
    for (const auto& dependency : facts.summary.dependencies())
        rows.push_back(
            {dependency.job_id() + (dependency.has_index() ? fmt::format("[{}]", dependency.index()) : ""),
             dependency.after(), dependency.status(), dependency.outcome()});
    title("Dependencies");
    in_.io.line(table(rows));
    const auto status = model::dependencies_status(&facts.summary);
    // A service's wait is explained with its health.
    if (status == model::kDependencyMet || facts.job.stop() || facts.job.type() == model::kJobTypeService)
        return;
    in_.io.line(fmt::format("\nThe job is {}.", model::describe_dependencies(facts.summary)));
    if (status == model::kDependencyUnsatisfiable)
        in_.io.line("It will never run. To retry, run `drover job retry` on that job, and then on this one.");
}

// Describes the failure of the previous version, if it was set to roll back. The job looks healthy
// afterwards.
std::string rollback_note(api::Client& client, const JobFacts& facts, int64_t now) {
    const auto& job = facts.job;
    if (job.version() == 0 || job.type() != model::kJobTypeService) return "";
    const auto deployments = get_list<model::Deployment>(client, job_path(job.id(), "/deployments"),
                                                         {{"namespace", job.namespace_()}});
    if (!deployments) return "";
    const auto was_reverted = [&](const model::Deployment& deployment) {
        return deployment.job_version() + 1 == job.version() &&
               deployment.status() == model::kDeploymentFailed &&
               std::ranges::any_of(deployment.task_groups(),
                                   [](const auto& group) { return group.second.auto_revert(); });
    };
    const auto failed = std::ranges::find_if(*deployments, was_reverted);
    if (failed == deployments->end()) return "";
    const auto note = fmt::format("Version {} failed {}: {}", failed->job_version(),
                                  relative_time(failed->modify_time(), now), failed->status_description());
    for (const auto& alloc : facts.allocs) {
        // A rollback in place has moved the allocations on to the next version.
        if (alloc.job_version() < failed->job_version() || alloc.create_index() > failed->modify_index())
            continue;
        if (const auto failure = task_failure(alloc, failed->create_time()); !failure.task.empty())
            return fmt::format("{}\nIts task {:?} reported: {}\nFor details: drover alloc status {}", note,
                               failure.task, failure.event, limit_id(alloc.id(), kShortId));
    }
    return note;
}

// Returns " (1/2)" or, during a deployment, " (2/2 running; 0/2 of version 3 healthy)".
std::string head_counts(const model::JobHealth& health, const model::Deployment& deployment) {
    const auto running = running_of_desired(health);
    if (running == "-") return "";
    if (!model::deployment_active(deployment.status())) return fmt::format(" ({})", running);
    int64_t healthy = 0, desired = 0;
    for (const auto& [name, group] : deployment.task_groups()) {
        healthy += group.healthy_allocs();
        desired += group.desired_total();
    }
    return fmt::format(" ({} running; {}/{} of version {} healthy)", running, healthy, desired,
                       deployment.job_version());
}

// Begins the page on a terminal: whether the job works, why not, and where it answers.
void JobStatus::show_head(const JobFacts& facts, const model::JobListStub& diagnosed) {
    const auto& job = facts.job;
    const auto& health = diagnosed.health();
    const auto say = [&](std::string_view text) { in_.io.line(wrap_text(text, 0, in_.io.width())); };
    in_.io.line(in_.io.bold(
        fmt::format("{}: {}{}", job.id(), health_word(diagnosed), head_counts(health, facts.deployment))));
    if (health.running() > 0)
        if (const auto location = job_location(client_, job.namespace_(), job.id()); !location.empty())
            say("It runs " + location);
    if (const auto note = rollback_note(client_, facts, in_.io.clock()); !note.empty()) say(note);
    if (!health.last_run_id().empty())
        say(fmt::format("Its last run is {} ({})", health.last_run_id(), health.last_run_status()));
    if (const auto text = problems_with_advice(job_problems(health), in_.io.width()); !text.empty())
        in_.io.line(text.substr(1));
    const auto log =
        health.task().empty() ? "" : log_tail(in_, client_, health.alloc_id(), health.task(), "");
    in_.io.line(log.empty() ? "" : log.substr(1) + "\n");
}

// Explains a failed, degraded or stuck job.
void JobStatus::show_health(const model::Job& job, const model::JobHealth& health) {
    // Other sections explain why a job waits for capacity or a dependency.
    const bool impaired = !health.description().empty() && (health.status() != "waiting" || job.stable()) &&
                          health.status() != "skipped";
    if (!impaired && health.waits().empty()) return;
    KeyValues pairs = {{"Health", health.status()}};
    if (!health.last_run_id().empty())
        pairs.emplace_back("Last Run",
                           fmt::format("{} ({})", health.last_run_id(), health.last_run_status()));
    if (impaired) pairs.emplace_back("Cause", health.description());
    for (const auto& wait : health.waits()) pairs.emplace_back("Waiting", wait.description());
    auto text = key_values(pairs);
    if (!health.task().empty()) text += log_tail(in_, client_, health.alloc_id(), health.task(), "");
    title("Needs Attention");
    in_.io.line(text);
}

// Of periodic and parameterized jobs: what their children do.
void JobStatus::show_children(const JobFacts& facts) {
    const auto& job = facts.job;
    bool parameterized = model::is_parameterized(job);
    if (parameterized) {
        auto names = [](const auto& list) {
            return join(std::vector<std::string>(list.begin(), list.end()), ", ");
        };
        title("Parameterized Job");
        in_.io.line(key_values({{"Payload", job.parameterized_job().payload()},
                                {"Required Metadata", names(job.parameterized_job().meta_required())},
                                {"Optional Metadata", names(job.parameterized_job().meta_optional())}}));
    }
    const auto& children = facts.summary.children();
    title(parameterized ? "Parameterized Job Summary" : "Children Job Summary");
    in_.io.line(table({{"Pending", "Running", "Dead"},
                       {std::to_string(children.pending()), std::to_string(children.running()),
                        std::to_string(children.dead())}}));
    const bool detailed = in_.io.out_is_terminal;  // scripts expect two columns
    api::QueryParams query = {{"prefix", job.id() + "/"}, {"namespace", job.namespace_()}};
    if (detailed) query.emplace_back("health", "true");
    auto jobs = get_list<model::JobListStub>(client_, "/v1/jobs", query);
    std::vector<Row> rows = {detailed ? Row{"ID", "Status", "Outcome", "Submit Date"} : Row{"ID", "Status"}};
    if (jobs)
        for (const auto& child : *jobs) {
            if (child.parent_id() != job.id()) continue;
            rows.push_back({child.id(), child.status()});
            if (detailed)
                rows.back().insert(rows.back().end(),
                                   {child.health().outcome(), format_time(child.submit_time())});
        }
    if (rows.size() == 1) {
        in_.io.line(parameterized ? "\nNo dispatched instances of parameterized job found"
                                  : "\nNo instances of periodic job found");
        return;
    }
    title(parameterized ? "Dispatched Jobs" : "Previously Launched Jobs");
    in_.io.line(table(rows));
}

void JobStatus::show_summary(const JobFacts& facts) {
    std::map<std::string, model::TaskGroupSummary> groups(facts.summary.summary().begin(),
                                                          facts.summary.summary().end());
    std::vector<Row> rows = {
        {"Task Group", "Queued", "Starting", "Running", "Failed", "Complete", "Lost", "Unknown"}};
    for (const auto& [name, s] : groups) {
        Row row = {name};
        for (auto count :
             {s.queued(), s.starting(), s.running(), s.failed(), s.complete(), s.lost(), s.unknown()})
            row.push_back(std::to_string(count));
        rows.push_back(std::move(row));
    }
    title("Summary");
    in_.io.line(table(rows));
}

// Prints nothing if the servers are too old to compute outcomes.
void JobStatus::show_run(const model::Job& job) {
    model::Run run;
    if (!model::runs_to_completion(job.type()) ||
        !client_.get_message("/v1/run/" + api::escape_segment(job.id()), run,
                             {{"namespace", job.namespace_()}}))
        return;
    title("Run");
    in_.io.line(key_values(run_facts(run)));
    if (run.indexes_size() > 1 || (run.indexes_size() == 1 && run.indexes(0).last() > 0))
        in_.io.line("\n" + indexes_table(run, verbose_));
}

void JobStatus::show_evaluations(const JobFacts& facts) {
    if (!verbose_ && !in_.on("evals")) return;
    std::vector<Row> rows = {{"ID", "Priority", "Triggered By", "Status", "Placement Failures"}};
    for (const auto& eval : facts.evals) {
        auto failures = eval.status() == model::kEvalStatusBlocked ? "N/A - In Progress"
                                                                   : true_or_false(!eval.failed_tg_allocs().empty());
        rows.push_back({limit_id(eval.id(), length_), std::to_string(eval.priority()), eval.triggered_by(),
                        eval.status(), failures});
    }
    title("Evaluations");
    in_.io.line(table(rows));
}

// Why something is still waiting: the newest evaluation with failures, as long as one is blocked.
void JobStatus::show_failures(const JobFacts& facts) {
    const model::Evaluation* latest = nullptr;
    bool blocked = false;
    for (const auto& eval : facts.evals) {
        if (eval.status() == model::kEvalStatusBlocked) blocked = true;
        if (!eval.failed_tg_allocs().empty() && !latest) latest = &eval;
    }
    if (!latest || !blocked) return;
    title(in_.io.out_is_terminal && facts.job.type() == model::kJobTypeBatch ? "Queue" : "Placement Failure");
    for (const auto& eval : facts.evals)
        if (const auto lines = queue_explanation(client_, eval, in_.io.clock()); !lines.empty())
            in_.io.line(join(lines, "\n") + "\n");
    std::map<std::string, const model::AllocationMetric*> groups;
    for (const auto& [name, metrics] : latest->failed_tg_allocs()) groups[name] = &metrics;
    constexpr size_t kGroupsMax = 5;
    size_t shown = 0;
    for (const auto& [name, metrics] : groups) {
        if (shown == kGroupsMax) {
            in_.io.line(fmt::format(
                "\nOther groups that could not be placed: {}. To see all, run: drover eval status {}",
                groups.size() - shown, latest->id()));
            return;
        }
        in_.io.line(fmt::format("{}Task Group {}:\n{}", shown++ > 0 ? "\n" : "", quoted(name),
                                metrics_text(*metrics, false, "  ")));
    }
    if (!latest->quota_limit_reached().empty())
        in_.io.line(fmt::format("\nThe job is {}", waits_for(*latest)));
}

// Shows the scheduler's latest decision about the job's gangs and arrays.
void JobStatus::show_notes(const JobFacts& facts) {
    const model::Evaluation* latest = nullptr;
    for (const auto& eval : facts.evals)
        if (eval.has_plan_annotations() && (!latest || eval.snapshot_index() > latest->snapshot_index()))
            latest = &eval;
    if (!latest || latest->plan_annotations().notes().empty()) return;
    title("Scheduling");
    for (const auto& note : latest->plan_annotations().notes()) in_.io.line(note);
}

void JobStatus::show_deployment(const JobFacts& facts) {
    if (facts.deployment.id().empty()) return;
    title("Latest Deployment");
    const auto& deployment = facts.deployment;
    in_.io.line(key_values({{"ID", limit_id(deployment.id(), length_)},
                            {"Status", deployment.status()},
                            {"Description", deployment.status_description()}}));
    if (deployment.task_groups().empty()) return;
    title("Deployed");
    in_.io.line(deployed_table(deployment));
}

void JobStatus::show_reschedules(const JobFacts& facts) {
    auto now = in_.io.clock();
    std::map<std::string, const model::AllocationListStub*> newest;  // by group: what was tried before is over
    for (const auto& alloc : facts.allocs) {
        const auto*& known = newest[alloc.task_group()];
        if (!known || alloc.modify_time() > known->modify_time()) known = &alloc;
    }
    std::vector<Row> rows = {{"Task Group", "Eval ID", "Eval Time"}};
    for (const auto& [group, alloc] : newest)
        for (const auto& eval : facts.evals)
            if (eval.id() == alloc->followup_eval_id() && eval.wait_until() > now &&
                !model::eval_terminal(eval.status()))
                rows.push_back({group, limit_id(eval.id(), length_), relative_time(eval.wait_until(), now)});
    if (rows.size() == 1) return;
    title("Future Rescheduling Attempts");
    in_.io.line(table(rows));
}

// Explains the newest placement of a group that requests devices.
void JobStatus::show_gpu_placement(const JobFacts& facts) {
    std::set<std::string> groups;
    for (const auto& group : facts.job.task_groups())
        for (const auto& task : group.tasks())
            if (!task.resources().devices().empty()) groups.insert(group.name());
    const model::AllocationListStub* newest = nullptr;
    for (const auto& stub : facts.allocs)
        if (groups.contains(stub.task_group()) && (!newest || stub.create_index() > newest->create_index()))
            newest = &stub;
    if (!newest) return;
    model::Allocation alloc;  // may have been garbage collected since it was listed
    if (!client_.get_message("/v1/allocation/" + newest->id(), alloc,
                             {{"namespace", facts.job.namespace_()}}) ||
        !alloc.metrics().has_gpu_fragmentation())
        return;
    title("Latest GPU Placement");
    in_.io.line(fmt::format(
        "{} was placed on {}. For the node scores, run: drover alloc status -verbose {}\n{}", alloc.name(),
        alloc.node_name(), limit_id(alloc.id(), length_), fragmentation_text(alloc.metrics())));
}

int JobStatus::show(const JobName& name) {
    if (json()) {
        Error error;
        auto text = one_as_json(name.id, name.namespace_name, error);
        if (text.empty()) return fail(in_, "Error querying job: {}", error);
        return print_data(in_, "[" + text + "]");
    }
    JobFacts facts;
    if (!fetch(name, facts)) return kExitError;
    const bool needs_health = in_.io.out_is_terminal || !in_.on("short");
    const auto diagnosed =
        needs_health ? read_job_health(client_, name.namespace_name, name.id) : std::nullopt;
    const bool has_head = diagnosed && in_.io.out_is_terminal;
    if (has_head) show_head(facts, *diagnosed);
    show_basics(facts, has_head);
    show_dependencies(facts);
    if (!in_.on("short")) {
        if (diagnosed && !has_head) show_health(facts.job, diagnosed->health());
        if (model::is_periodic(facts.job) || model::is_parameterized(facts.job)) {
            show_children(facts);
        } else {
            show_summary(facts);
            show_run(facts.job);
            show_notes(facts);
            show_evaluations(facts);
            show_failures(facts);
            show_reschedules(facts);
            show_deployment(facts);
            if (verbose_) show_gpu_placement(facts);
            title("Allocations");
            in_.io.line(allocs_table(facts.allocs, {verbose_, in_.io.clock(), true, in_.io.out_is_terminal}));
        }
    }
    ui_hint(in_, client_, "View job details and metrics",
            fmt::format("/ui/jobs/{}@{}", name.id, name.namespace_name));
    return kExitOk;
}

int job_status(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    JobStatus view(in, *client);
    if (in.args.empty()) return view.list();
    auto name = resolve_job(in, *client, in.args[0], "Error querying job");
    if (name) return view.show(*name);
    if (model::Run run;
        client->get_message("/v1/run/" + api::escape_segment(in.args[0]), run) && run.archived())
        in.io.error_line("The job was garbage-collected. For its outcome, run: drover runs " +
                         shell_word(in.args[0]));
    return kExitError;
}

}  // namespace

std::vector<Command> job_status_commands() {
    return {
        {.name = "job status",
         .synopsis = "Lists jobs, or shows one",
         .usage = "[options] [<job>]",
         .description = "Accepts a job's ID or a unique prefix of it, or a run's number or name. On a "
                        "terminal, shows each job's health and the cause of any problem.",
         .flags = {{"short", kBool, "Show only the summary."},
                   {"evals", kBool, "Also list the job's evaluations."},
                   {"all-allocs", kBool, "Include allocations of an earlier job with the same ID."},
                   kJson,
                   kTemplate,
                   kVerbose,
                   kUi},
         .args = {0, 1, "This command takes either no arguments or one: <job>"},
         .run = job_status},
    };
}

}  // namespace drover::cli
