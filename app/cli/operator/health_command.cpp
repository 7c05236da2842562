// SPDX-License-Identifier: Apache-2.0
// The `health` command, which lists what needs attention in the cluster.
#include "base/strings.h"
#include "cli/framework/namespace_hint.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/json/json.h"
#include "proto/cluster/health.pb.h"

namespace drover::cli {
namespace {

constexpr int kExitCriticalProblem = 2;

// Puts each description below its problem, and only counts the runs that need no operator.
std::string problems_for_terminal(const Streams& io, const cluster::ProblemList& list) {
    std::string text;
    int informational = 0;
    for (const auto& problem : list.problems()) {
        if (problem.severity() == "info") {
            ++informational;
            continue;
        }
        const auto scope = problem.namespace_().empty() ? "" : " in namespace " + problem.namespace_();
        const auto since = problem.time() == 0 ? "" : ", " + relative_time(problem.time(), io.clock());
        text += fmt::format(
            "{}{}{}\n{}\n",
            io.bold(fmt::format("{}: {}: {}", problem.severity(), problem.kind(), problem.subject())), scope,
            since, wrap_text(problem.description(), 4, io.width()));
    }
    if (text.empty()) text = "No problems found\n";
    if (informational > 0)
        text += fmt::format("Runs that wait for their turn or have failed: {}. See `drover runs`.\n",
                            informational);
    text.pop_back();
    return text;
}

void print_problems(Invocation& in, const cluster::ProblemList& list) {
    std::vector<Row> rows = {{"Severity", "Problem", "Namespace", "Name", "Time", "Description"}};
    bool about_jobs = false;
    for (const auto& problem : list.problems()) {
        rows.push_back({problem.severity(), problem.kind(), problem.namespace_(), problem.subject(),
                        relative_time(problem.time(), in.io.clock()), problem.description()});
        about_jobs = about_jobs || (!problem.job_id().empty() && problem.severity() != "info");
    }
    if (in.io.out_is_terminal)
        in.io.line(problems_for_terminal(in.io, list));
    else
        in.io.line(list.problems().empty() ? "No problems found" : table(rows, Empty::Keep));
    if (list.total() > list.problems_size())
        in.io.error_line(fmt::format("\nShowing {} of {} problems", list.problems_size(), list.total()));
    if (!list.unchecked().empty())
        in.io.error_line("\nNot checked, because the token may not read them: " +
                         join({list.unchecked().begin(), list.unchecked().end()}, ", "));
    if (about_jobs) in.io.error_line("\nFor details, run: drover job status -namespace <namespace> <name>");
}

int show_cluster_health(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const std::string selected = client->options().namespace_name;
    cluster::ProblemList list;
    if (auto got =
            client->get_message("/v1/problems", list, {{"namespace", selected.empty() ? "*" : selected}});
        !got)
        return fail(in, "Error querying cluster health: {}", got.error());
    warn_of_unknown_namespace(in, *client);  // the problems of nodes are listed for any namespace
    if (!wants_data(in))
        print_problems(in, list);
    else if (print_data(in, model::json::encode(list)) != kExitOk)
        return kExitError;
    return !list.problems().empty() && list.problems(0).severity() == "critical" ? kExitCriticalProblem
                                                                                 : kExitOk;
}

}  // namespace

std::vector<Command> health_commands() {
    return {{.name = "health",
             .synopsis = "Lists what needs attention in the cluster",
             .usage = "[options]",
             .description =
                 "Lists failed, degraded and blocked jobs, failing checks, canaries that await promotion, "
                 "lost nodes and servers, unhealthy devices, expiring certificates and overdue backups. "
                 "Covers all namespaces unless one is selected. Exits with 2 if a problem is critical.",
             .flags = {kJson, kTemplate},
             .run = show_cluster_health}};
}

}  // namespace drover::cli
