// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/resolver.h"

#include <set>

#include "base/strings.h"
#include "cli/framework/namespace_hint.h"
#include "cli/framework/suggest_name.h"
#include "cli/output/run_text.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr size_t kRunsReadMax = 1000, kCandidatesShownMax = 20;

bool may_be_id(std::string_view text) {
    return text.find_first_not_of("0123456789abcdefABCDEF-") == std::string_view::npos;
}

Result<model::Run> get_brief_run(api::Client& client, const std::string& id_or_number) {
    model::Run run;
    DROVER_CHECK(
        client.get_message("/v1/run/" + api::escape_segment(id_or_number), run, {{"brief", "true"}}));
    return run;
}

// Returns the newest record of each job, newest first.
Result<std::vector<model::Run>> list_distinct_runs(api::Client& client, api::QueryParams query) {
    query.emplace_back("per_page", std::to_string(kRunsReadMax));
    auto runs = get_list<model::Run>(client, "/v1/runs", query);
    if (!runs && runs.error().code() == Code::NotFound)
        return Error(Code::NotFound, "the agents do not report runs: upgrade them to 0.3.0");
    if (!runs) return runs;
    std::ranges::stable_sort(*runs, std::greater(), &model::Run::submit_time);
    std::set<std::pair<std::string, std::string>> seen;
    std::vector<model::Run> distinct;
    for (auto& run : *runs)
        if (seen.emplace(run.namespace_(), run.job_id()).second) distinct.push_back(std::move(run));
    return distinct;
}

std::string candidates_table(const Invocation& in, const api::Client& client, std::vector<model::Run> runs) {
    if (runs.size() > kCandidatesShownMax) runs.resize(kCandidatesShownMax);
    return runs_table(runs, client.options().namespace_name == "*", in.io.clock(), std::nullopt);
}

// Returns the caller's runs of this name, newest first.
std::vector<model::Run> own_runs_named(api::Client& client, const std::string& name) {
    auto runs =
        list_distinct_runs(client, {{"mine", "true"}, {"names", name}}).value_or(std::vector<model::Run>());
    // Older agents ignore the filter.
    std::erase_if(runs, [&](const model::Run& run) { return name.empty() || run.name() != name; });
    return runs;
}

// Chooses among the runs of one name, and says which it took.
Result<model::Run> choose_named_run(const Invocation& in, const api::Client& client,
                                    std::vector<model::Run> runs) {
    const auto name = runs.front().name();
    const bool destroys = in.command().destroys_work;
    if (destroys && !std::ranges::all_of(runs, &model::Run::ended))
        std::erase_if(runs, std::mem_fn(&model::Run::ended));
    if (destroys && runs.size() > 1)
        return make_error(Code::AlreadyExists, "Several of your runs are named {}: give the ID of one\n\n{}",
                          quoted(name), candidates_table(in, client, runs));
    in.io.warn_line(fmt::format("Using {}, your {} run named {}", runs.front().job_id(),
                                destroys && !runs.front().ended() ? "only unfinished" : "latest",
                                quoted(name)));
    return std::move(runs.front());
}

}  // namespace

Result<model::Run> find_run(const Invocation& in, api::Client& client, const std::string& text) {
    if (auto run = get_brief_run(client, text); run || run.error().code() != Code::NotFound) return run;
    DROVER_TRY(auto matches, list_distinct_runs(client, {{"prefix", text}}));
    if (text.empty()) matches.clear();
    if (matches.size() == 1) return std::move(matches.front());
    if (auto named = own_runs_named(client, text); !named.empty())
        return choose_named_run(in, client, std::move(named));
    if (matches.empty())
        return make_error(Code::NotFound,
                          "no run has the ID or prefix {}. To list the runs: drover runs -namespace '*'",
                          quoted(text));
    return make_error(Code::AlreadyExists, "Prefix {} matches several runs: type more of the ID\n\n{}",
                      quoted(text), candidates_table(in, client, std::move(matches)));
}

std::optional<JobName> resolve_job(Invocation& in, api::Client& client, const std::string& text,
                                   std::string_view lead) {
    const auto jobs = get_list<model::JobListStub>(client, "/v1/jobs", {{"prefix", text}});
    if (!jobs) return fail(in, "{}: {}", lead, jobs.error()), std::nullopt;
    const auto exact_matches = std::ranges::count(*jobs, text, &model::JobListStub::id);
    if (exact_matches == 1 || jobs->size() == 1) {
        const auto& job =
            exact_matches == 1 ? *std::ranges::find(*jobs, text, &model::JobListStub::id) : jobs->front();
        return JobName{job.id(), job.namespace_(), exact_matches == 1,
                       job.job_summary().children().pending()};
    }
    if (jobs->empty() && parse_uint(text)) {
        const auto run = get_brief_run(client, text);
        if (run && !run->archived()) return JobName{run->job_id(), run->namespace_(), true};
        if (!run && run.error().code() == Code::InvalidArgument)  // it could mean two runs
            return fail(in, "{}: {}", lead, run.error()), std::nullopt;
    }
    auto named = exact_matches == 0 ? own_runs_named(client, text) : std::vector<model::Run>();
    std::erase_if(named, std::mem_fn(&model::Run::archived));
    if (!named.empty()) {
        const auto run = choose_named_run(in, client, std::move(named));
        if (!run) return fail_text(in, run.error()), std::nullopt;
        return JobName{run->job_id(), run->namespace_()};
    }
    if (jobs->empty()) {
        fail(in, "No job(s) with prefix or ID {} found{}", quoted(text),
             suggest_name(in, client, "/v1/jobs", &model::JobListStub::id, text));
        warn_of_unknown_namespace(in, client);
    } else {
        fail(in, "Prefix {} matched multiple jobs\n\n{}", quoted(text),
             jobs_table(*jobs, client.options().namespace_name == "*"));
    }
    return std::nullopt;
}

bool names_job(api::Client& client, const std::string& text, std::string_view path) {
    const bool is_hexadecimal = may_be_id(text);
    if (text.empty() || (is_hexadecimal && text.size() >= kShortId)) return false;
    if (is_hexadecimal && text.size() > 1) {
        const auto reply = client.get(path, {{"prefix", text.substr(0, text.size() / 2 * 2)}});
        const auto items = reply ? model::json::parse_value(reply->body) : reply.error();
        const auto matches = [&](const model::Value& item) {
            return id_begins_with(text_of(field(item, "ID")), text);
        };
        if (!items || std::ranges::any_of(items->list_value().values(), matches)) return false;
    }
    return client.get(job_path(text)) || (parse_uint(text) && get_brief_run(client, text)) ||
           !own_runs_named(client, text).empty();
}

std::optional<std::string> resolve_alloc(Invocation& in, api::Client& client, const std::string& text) {
    // The agent's error would be about hexadecimal digits.
    if (in.io.err_is_terminal && !may_be_id(text)) {
        if (names_job(client, text, "/v1/allocations"))
            fail(in, "{} is a job, expected an allocation. To list its allocations: drover job allocs {}",
                 quoted(text), shell_word(text));
        else
            fail(in, "No job or allocation is named {}. To list the jobs: drover job status", quoted(text));
        return std::nullopt;
    }
    auto allocs = find_by_id<model::AllocationListStub>(
        in, client, "/v1/allocations", text, "Error querying allocation",
        {{"namespace", client.options().namespace_name.empty() ? "*" : client.options().namespace_name}});
    if (!allocs) return std::nullopt;
    if (allocs->size() == 1) return allocs->front().id();
    if (allocs->empty()) {
        fail(in, "No allocation(s) with prefix or id {} found", quoted(text));
        warn_of_unknown_namespace(in, client);
        return std::nullopt;
    }
    std::vector<Row> rows = {{"ID", "Node ID", "Task Group", "Version", "Desired", "Status"}};
    for (const auto& alloc : *allocs)
        rows.push_back({limit_id(alloc.id(), kFullId), limit_id(alloc.node_id(), kShortId),
                        alloc.task_group(), std::to_string(alloc.job_version()), alloc.desired_status(),
                        alloc.client_status()});
    fail(in, "Prefix {} matched multiple allocations\n\n{}", quoted(text), table(rows));
    return std::nullopt;
}

std::optional<std::string> resolve_eval(Invocation& in, api::Client& client, const std::string& text) {
    auto evals =
        find_by_id<model::Evaluation>(in, client, "/v1/evaluations", text, "Error querying evaluation");
    if (!evals) return std::nullopt;
    if (evals->size() == 1) return evals->front().id();
    if (evals->empty()) {
        fail(in, "No evaluation(s) with prefix or id {} found", quoted(text));
        return std::nullopt;
    }
    std::vector<Row> rows = {{"ID", "Priority", "Triggered By", "Status", "Placement Failures"}};
    for (const auto& eval : *evals)
        rows.push_back({limit_id(eval.id(), kFullId), std::to_string(eval.priority()), eval.triggered_by(),
                        eval.status(), eval.failed_tg_allocs().empty() ? "false" : "true"});
    fail(in, "Prefix {} matched multiple evaluations\n\n{}", quoted(text), table(rows));
    return std::nullopt;
}

}  // namespace drover::cli
