// SPDX-License-Identifier: Apache-2.0
// eval list, status, delete.
#include "base/clock.h"
#include "cli/framework/namespace_hint.h"
#include "cli/framework/resolver.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/monitor.h"
#include "cli/output/show.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

std::string failures_of(const model::Evaluation& eval) {
    if (eval.status() == model::kEvalStatusBlocked) return "N/A - In Progress";
    return eval.failed_tg_allocs().empty() ? "false" : "true";
}

void show_basics(Invocation& in, const model::Evaluation& eval) {
    auto length = id_length(in);
    bool verbose = length == kFullId;
    auto now = in.io.clock();
    auto when = [&](int64_t ns) { return verbose ? format_time(ns) : relative_time(ns, now); };
    auto description = eval.status_description().empty() ? eval.status() : eval.status_description();
    KeyValues pairs = {{"ID", limit_id(eval.id(), length)},       {"Create Time", when(eval.create_time())},
                       {"Modify Time", when(eval.modify_time())}, {"Status", eval.status()},
                       {"Status Description", description},       {"Type", eval.type()},
                       {"TriggeredBy", eval.triggered_by()}};
    pairs.emplace_back("Job ID", eval.job_id());
    pairs.emplace_back("Namespace", eval.namespace_());
    if (!eval.node_id().empty() && eval.triggered_by() == model::kTriggerNodeUpdate)
        pairs.emplace_back("Node ID", limit_id(eval.node_id(), length));
    pairs.emplace_back("Priority", std::to_string(eval.priority()));
    pairs.emplace_back("Placement Failures", failures_of(eval));
    if (eval.wait_until() > 0) pairs.emplace_back("Wait Until", format_time(eval.wait_until()));
    pairs.emplace_back("Previous Eval", limit_id(eval.previous_eval(), length));
    pairs.emplace_back("Next Eval", limit_id(eval.next_eval(), length));
    pairs.emplace_back("Blocked Eval", limit_id(eval.blocked_eval(), length));
    in.io.line(key_values(pairs));
}

void title(Invocation& in, std::string_view text) {
    in.io.line("\n" + in.io.bold(text));
}

void show_related(Invocation& in, const model::Evaluation& eval) {
    std::vector<Row> rows = {{"ID", "Priority", "Triggered By", "Node ID", "Status", "Description"}};
    for (const auto& other : eval.related_evals())
        rows.push_back({limit_id(other.id(), id_length(in)), std::to_string(other.priority()),
                        other.triggered_by(), limit_id(other.node_id(), id_length(in)), other.status(),
                        other.status_description()});
    if (rows.size() == 1) return;
    title(in, "Related Evaluations");
    in.io.line(table(rows));
}

void show_annotations(Invocation& in, const model::Evaluation& eval) {
    if (eval.plan_annotations().desired_tg_updates().empty()) return;
    std::map<std::string, model::DesiredUpdates> groups(eval.plan_annotations().desired_tg_updates().begin(),
                                                        eval.plan_annotations().desired_tg_updates().end());
    std::vector<Row> rows = {{"Task Group", "Ignore", "Place", "Stop", "InPlace", "Destructive"}};
    for (const auto& [name, u] : groups) {
        Row row = {name};
        for (auto count : {u.ignore(), u.place(), u.stop(), u.in_place_update(), u.destructive_update()})
            row.push_back(std::to_string(count));
        rows.push_back(std::move(row));
    }
    title(in, "Plan Annotations");
    in.io.line(table(rows));
}

void show_failures(Invocation& in, const model::Evaluation& eval) {
    if (eval.failed_tg_allocs().empty()) return;
    title(in, "Failed Placements");
    std::map<std::string, const model::AllocationMetric*> groups;
    for (const auto& [name, metrics] : eval.failed_tg_allocs()) groups[name] = &metrics;
    for (const auto& [name, metrics] : groups)
        in.io.line(fmt::format("{}\n{}", failed_group_title(name, *metrics),
                               metrics_text(*metrics, id_length(in) == kFullId, "  ")));
    if (!eval.blocked_eval().empty())
        in.io.line(fmt::format("\nEvaluation {} {}", quoted(limit_id(eval.blocked_eval(), id_length(in))),
                               waits_for(eval)));
}

int eval_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto query = page_query(in);
    query.emplace_back("reverse", "true");
    if (in.given("job")) query.emplace_back("job", in.text("job"));
    if (in.given("status")) query.emplace_back("status", in.text("status"));
    auto reply = client->get("/v1/evaluations", query);
    if (!reply) return fail(in, "Error querying evaluations: {}", reply.error());
    auto evals = read_list<model::Evaluation>(reply->body);
    if (!evals) return fail(in, "Error querying evaluations: {}", evals.error());
    if (wants_data(in)) return print_data(in, model::json::encode_list(*evals, {.view = model::json::View::Api}));
    if (evals->empty()) {
        in.io.line("No evals found");
        warn_of_unknown_namespace(in, *client);
        return kExitOk;
    }
    auto length = id_length(in);
    std::stable_sort(evals->begin(), evals->end(),
                     [](auto& a, auto& b) { return a.create_index() > b.create_index(); });
    std::vector<Row> rows = {
        {"ID", "Priority", "Triggered By", "Job ID", "Namespace", "Node ID", "Status", "Placement Failures"}};
    for (const auto& eval : *evals)
        rows.push_back({limit_id(eval.id(), length), std::to_string(eval.priority()), eval.triggered_by(),
                        eval.job_id(), eval.namespace_(), limit_id(eval.node_id(), length), eval.status(),
                        failures_of(eval)});
    in.io.line(table(rows));
    show_next_page(in, *reply);
    ui_hint(in, *client, "View evaluations", "/ui/evaluations");
    return kExitOk;
}

int eval_status(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto id = resolve_eval(in, *client, in.args[0]);
    if (!id) return kExitError;
    if (in.on("monitor")) return monitor_eval(in, *client, *id);
    auto reply = client->get("/v1/evaluation/" + *id, {{"related", "true"}});
    if (!reply) return fail(in, "Error querying evaluation: {}", reply.error());
    model::Evaluation eval;
    if (auto decoded = model::json::decode(reply->body, eval); !decoded)
        return fail(in, "Error querying evaluation: {}", decoded.error());
    if (wants_data(in)) return print_data(in, model::json::encode(eval, {.view = model::json::View::Api}));
    auto allocs =
        get_list<model::AllocationListStub>(*client, fmt::format("/v1/evaluation/{}/allocations", *id));
    if (!allocs) return fail(in, "Error querying related allocations: {}", allocs.error());
    show_basics(in, eval);
    show_related(in, eval);
    show_annotations(in, eval);
    if (!allocs->empty()) {
        title(in, "Placed Allocations");
        in.io.line(allocs_table(
            *allocs, {id_length(in) == kFullId, in.io.clock(), false, in.io.out_is_terminal}, false));
    }
    show_failures(in, eval);
    ui_hint(in, *client, "View evaluation details", "/ui/evaluations?currentEval=" + eval.id());
    return kExitOk;
}

int eval_delete(Invocation& in) {
    if (in.args.empty() == in.text("filter").empty())
        return usage_error(in, "Specify either an evaluation or -filter");
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::EvalDeleteRequest request;
    request.set_filter(in.text("filter"));
    if (!in.args.empty()) {
        const auto id = resolve_eval(in, *client, in.args[0]);
        if (!id) return kExitError;
        request.add_eval_ids(*id);
    } else if (!in.on("yes")) {
        cluster::EvalCountResponse found;
        const api::QueryParams query = {{"filter", request.filter()}, {"namespace", "*"}};
        if (auto got = client->get_message("/v1/evaluations/count", found, query); !got)
            return fail(in, "Error querying evaluations: {}", got.error());
        const auto question = fmt::format(
            "Evaluations that match the filter: {}. Delete those that have no allocations?", found.count());
        if (const auto exit = refusal(in, question, "Nothing was deleted")) return *exit;
    }
    const auto reply = client->erase("/v1/evaluations", {}, model::json::encode(request));
    cluster::EvalDeleteResponse response;
    const auto done = reply ? model::json::decode(reply->body, response) : Status(reply.error());
    if (!done) return fail(in, "Error deleting evaluations: {}", done.error());
    const auto count = response.count();
    in.io.line(count == 0
                   ? "No evaluations were deleted"
                   : fmt::format("Successfully deleted {} evaluation{}", count, count == 1 ? "" : "s"));
    return kExitOk;
}

}  // namespace

std::vector<Command> eval_commands() {
    return {
        {.name = "eval list",
         .synopsis = "Lists evaluations",
         .usage = "[options]",
         .flags = {kVerbose,
                   kJson,
                   kTemplate,
                   kUi,
                   kPerPage,
                   kPageToken,
                   kFilter,
                   {"job", kText, "Show only this job's evaluations."},
                   {"status", kText, "Show only evaluations with this status."}},
         .run = eval_list},
        {.name = "eval status",
         .synopsis = "Shows an evaluation and its placement failures",
         .usage = "[options] <evaluation>",
         .flags = {{"monitor", kBool, "Monitor the evaluation until it finishes."},
                   kVerbose,
                   kJson,
                   kTemplate,
                   kUi},
         .args = one_argument("<evaluation>"),
         .run = eval_status},
        {.name = "eval delete",
         .synopsis = "Deletes evaluations while the scheduler is paused",
         .usage = "[options] [<evaluation>]",
         .description = "Use it to discard a backlog. Pause the scheduler first with 'operator scheduler "
                        "set-config -pause-eval-broker=true'. Evaluations that have allocations are kept.",
         .flags = {{"filter", kText, "Delete all evaluations, in any namespace, that match this expression."},
                   kYes},
         .args = {0, 1, "This command takes up to one argument: <evaluation>"},
         .run = eval_delete},
    };
}

}  // namespace drover::cli
