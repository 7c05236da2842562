// SPDX-License-Identifier: Apache-2.0
// version, status, agent-info, server members, system, operator.
#include <istream>
#include <iterator>
#include <set>

#include "api/client/request_failure.h"
#include "base/clock.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "base/version.h"
#include "cli/framework/flags.h"
#include "cli/framework/node_lookup.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/output/format.h"
#include "cli/output/terminal_table.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

std::map<std::string, const model::Value*> sorted_fields(const model::Value& object) {
    std::map<std::string, const model::Value*> sorted;
    for (const auto& [name, value] : object.map_value().fields()) sorted[name] = &value;
    return sorted;
}

// Addresses, one of each region with a living server. Where none is known, `errors` says why.
std::set<std::string> leaders_of(api::Client& client, const model::ServerMembers& members,
                                 std::vector<Error>& errors) {
    std::set<std::string> regions, leaders;
    for (const auto& member : members.members())
        if (const auto region = member.tags().find("region");
            region != member.tags().end() && member.status() == "alive")
            regions.insert(region->second);
    for (const auto& region : regions) {
        const auto reply = client.get("/v1/status/leader", {{"region", region}});
        const auto leader =
            reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
        if (leader)
            leaders.insert(leader->string_value());
        else
            errors.push_back(Error(leader.error()).context(region));
    }
    return leaders;
}

int version(Invocation& in) {
    in.io.line(fmt::format("drover v{}", kVersion));
    if (!build_revision.empty()) in.io.line(fmt::format("Revision {}", build_revision));
    return kExitOk;
}

// Finds out what an identifier names, then shows it as the verb for that would.
int status(Invocation& in) {
    auto flags = [&] {
        return in.on("verbose") ? std::vector<std::string>{"-verbose"} : std::vector<std::string>();
    };
    auto show = [&](std::string_view verb, const std::string& id) {
        auto argv = split(verb, ' ');
        for (const auto& flag : general_flags())
            if (in.given(flag.name)) argv.push_back(fmt::format("-{}={}", flag.name, in.text(flag.name)));
        if (in.on("ui") && verb != "namespace status" && verb != "quota status") argv.emplace_back("-ui");
        for (auto& flag : flags()) argv.push_back(flag);
        if (!id.empty()) argv.push_back(id);
        return run_command_line(argv, in.io);
    };
    if (in.args.empty()) return show("job status", "");
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto& id = in.args[0];
    std::string body = "{\"Context\":\"all\",\"Prefix\":";
    model::json::append_quoted(body, id);
    auto reply = client->put("/v1/search", body + "}");
    auto value = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    if (!value) return fail(in, "Error querying search with id: {}: {}", quoted(id), value.error());
    constexpr std::pair<std::string_view, std::string_view> kVerbs[] = {{"jobs", "job status"},
                                                                        {"evals", "eval status"},
                                                                        {"allocs", "alloc status"},
                                                                        {"nodes", "node status"},
                                                                        {"deployment", "deployment status"}};
    std::string_view verb;
    std::string_view exact;
    std::vector<std::string> contexts;
    for (const auto& [context, candidate] : kVerbs) {
        const auto& ids = field(field(*value, "Matches"), context).list_value().values();
        if (ids.empty()) continue;
        contexts.emplace_back(context);
        verb = candidate;
        for (const auto& found : ids)
            if (found.string_value() == id) exact = candidate;
    }
    // A job's name is meant before that of what it is in.
    for (const auto& [context, candidate] :
         {std::pair("namespaces", "namespace status"), {"quotas", "quota status"}})
        if (contexts.empty() && !field(field(*value, "Matches"), context).list_value().values().empty())
            return show(candidate, id);
    if (contexts.empty()) {
        if (const auto nodes = nodes_named(*client, id); nodes && !nodes->empty())
            return show("node status", id);
        if (names_job(*client, id, "/v1/allocations")) return show("job status", id);
    }
    if (contexts.empty()) return fail(in, "Unable to resolve ID: {}", quoted(id));
    if (!exact.empty()) return show(exact, id);
    if (contexts.size() == 1) return show(verb, id);
    return fail(in, "Multiple matches found for id {}: {}", quoted(id), join(contexts, ", "));
}

int agent_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto reply = client->get("/v1/agent/self");
    if (!reply) return fail(in, "Error querying agent info: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    auto value = model::json::parse_value(reply->body);
    if (!value) return fail(in, "Error querying agent info: {}", value.error());
    for (const auto& [section, values] : sorted_fields(field(*value, "stats"))) {
        in.io.line(section);
        for (const auto& [key, item] : sorted_fields(*values))
            in.io.line(fmt::format("  {} = {}", key, text_of(*item)));
    }
    return kExitOk;
}

int server_members(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto reply = client->get("/v1/agent/members");
    if (!reply) return fail(in, "Error querying servers: {}", reply.error());
    model::ServerMembers members;
    if (auto decoded = model::json::decode(reply->body, members); !decoded)
        return fail(in, "Error querying servers: {}", decoded.error());
    if (wants_data(in)) return print_data(in, model::json::encode_list(members.members()));
    if (members.members().empty()) {
        in.io.line("No servers found");
        return kExitOk;
    }
    std::vector<Error> unknown_leaders;
    const auto leaders = leaders_of(*client, members, unknown_leaders);
    bool verbose = in.on("verbose") || in.on("detailed");
    std::vector<Row> rows = {{"Name", "Address", "Port", "Status", "Leader"}};
    if (verbose) rows[0].push_back("Protocol");
    rows[0].insert(rows[0].end(), {"Raft Version", "Build", "Datacenter", "Region"});
    if (verbose) rows[0].push_back("Tags");
    rows[0].push_back("Drover");
    std::vector<std::string> open;
    std::vector<const model::AgentMember*> sorted;
    for (const auto& member : members.members()) sorted.push_back(&member);
    std::sort(sorted.begin(), sorted.end(), [](auto* a, auto* b) { return a->name() < b->name(); });
    for (const auto* member : sorted) {
        auto tag = [&](const char* name) {
            auto it = member->tags().find(name);
            return it == member->tags().end() ? std::string() : it->second;
        };
        if (tag("http") == "open" && member->status() == "alive") open.push_back(member->name());
        auto rpc = tag("rpc_addr").empty() ? member->addr() : tag("rpc_addr");
        bool leads = leaders.contains(join_host_port(rpc, parse_int(tag("port")).value_or(0)));
        Row row = {member->name(), member->addr(), std::to_string(member->port()), member->status(),
                   leads ? "true" : "false"};
        if (verbose) row.push_back(std::to_string(member->protocol_cur()));
        row.insert(row.end(), {tag("raft_vsn"), tag("build"), tag("dc"), tag("region")});
        if (verbose) {
            std::map<std::string, std::string> tags(member->tags().begin(), member->tags().end());
            std::string text;
            for (const auto& [key, item] : tags)
                text += fmt::format("{}{}={}", text.empty() ? "" : ",", key, item);
            row.push_back(text);
        }
        row.push_back(version_with_revision(tag("drover"), tag("drover_revision")));
        rows.push_back(std::move(row));
    }
    in.io.line(
        in.io.columns && !verbose
            ? terminal_table(rows, in.io.width(), {"Raft Version", "Build", "Port", "Datacenter", "Region"})
            : table(rows));
    if (!open.empty())
        in.io.error_line(
            fmt::format("\nAnyone who can reach the HTTP port of {} has full access and can run programs as "
                        "root: set acl.enabled or tls.verify_https_client there",
                        join(open, ", ")));
    if (!unknown_leaders.empty()) {
        fail(in, "\nError determining leaders:");
        for (const auto& error : unknown_leaders) fail_text(in, error);
        return kExitError;
    }
    ui_hint(in, *client, "View and manage Nomad servers", "/ui/servers");
    return kExitOk;
}

int system_gc(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto reply = client->put("/v1/system/gc", "");
    if (!reply) return fail(in, "Error running system garbage-collection: {}", reply.error());
    return kExitOk;
}

int system_reconcile(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto reply = client->put("/v1/system/reconcile/summaries", "");
    if (!reply) return fail(in, "Error running system summary reconciliation: {}", reply.error());
    return kExitOk;
}

int operator_api(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto path = in.args[0];
    if (!starts_with(path, "/")) path = "/" + path;
    if (!starts_with(path, "/v1/") && !starts_with(path, "/.well-known/")) path = "/v1" + path;
    auto add = [&](const std::string& name, const std::string& value) {
        const bool said = path.find("?" + name + "=") != std::string::npos ||
                          path.find("&" + name + "=") != std::string::npos;
        if (value.empty() || said) return;
        path += (path.find('?') == std::string::npos ? "?" : "&") + api::encode_query({{name, value}});
    };
    add("region", client->options().region);
    add("namespace", client->options().namespace_name);
    add("filter", in.text("filter"));
    std::string body;
    const auto asked = to_upper(in.text("X"));
    if (in.args.size() == 2)
        body = in.args[1];
    else if (asked != "GET" && in.io.in && !in.io.in_is_terminal)
        body.assign(std::istreambuf_iterator<char>(*in.io.in), {});
    const auto method = asked.empty() ? (body.empty() ? "GET" : "PUT") : asked;
    if (in.on("dryrun")) {
        in.io.out("curl \\\n");
        if (method != "GET") in.io.out(fmt::format("  -X {} \\\n", method));
        // Secrets of the environment stay there: what is printed goes into scripts and tickets.
        const auto variable = [](const char* ours, const char* nomads) {
            const char* value = std::getenv(ours);
            return value && *value ? ours : nomads;
        };
        if (in.given("token"))
            in.io.out(fmt::format("  -H {} \\\n", shell_word("X-Nomad-Token: " + in.text("token"))));
        else if (!client->options().token.empty())
            in.io.out(fmt::format("  -H \"X-Nomad-Token: ${{{}}}\" \\\n", variable("DROVER_TOKEN", "NOMAD_TOKEN")));
        if (!client->options().http_auth.empty())
            in.io.out(fmt::format("  -u \"${{{}}}\" \\\n", variable("DROVER_HTTP_AUTH", "NOMAD_HTTP_AUTH")));
        const auto& tls = client->options().tls;
        for (const auto& [option, value] :
             {std::pair("--cacert", tls.ca_file), std::pair("--capath", tls.ca_dir),
              std::pair("--cert", tls.cert_file), std::pair("--key", tls.key_file)})
            if (!value.empty()) in.io.out(fmt::format("  {} {} \\\n", option, shell_word(value)));
        if (tls.skip_verify) in.io.out("  --insecure \\\n");
        for (const auto& header : in.list("H")) in.io.out(fmt::format("  -H {} \\\n", shell_word(header)));
        if (!body.empty()) in.io.out(fmt::format("  --data-binary {} \\\n", shell_word(body)));
        std::string address = client->address();
        if (constexpr std::string_view kUnix = "unix://"; starts_with(address, kUnix)) {
            in.io.out(fmt::format("  --unix-socket {} \\\n", shell_word(address.substr(kUnix.size()))));
            address = "http://localhost";
        }
        in.io.line("  " + shell_word(address + path));
        return kExitOk;
    }
    api::Client::RawRequest request{method, path, {}, body};
    for (const auto& header : in.list("H")) {
        auto colon = header.find(':');
        if (colon == std::string::npos)
            return fail(in, "-H: expected \"name: value\", found {}", quoted(header));
        request.headers[to_lower(trim(header.substr(0, colon)))] =
            std::string(trim(header.substr(colon + 1)));
    }
    auto reply = client->raw(request);
    if (!reply) return fail(in, "Error performing request: {}", reply.error());
    if (in.on("verbose")) in.io.err(fmt::format("< {} {}\n", reply->status, reply->headers["content-type"]));
    in.io.out(reply->body);
    if (reply->outcome_unknown) in.io.warn_line(api::kUnknownOutcome);
    if (reply->status >= 200 && reply->status < 300) return kExitOk;
    return reply->body.empty() ? fail(in, "Unexpected response code: {}", reply->status) : kExitError;
}

int operator_metrics(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    api::QueryParams query;
    if (!in.text("format").empty()) query.emplace_back("format", in.text("format"));
    if (in.on("pretty")) query.emplace_back("pretty", "1");
    auto reply = client->get("/v1/metrics", query);
    if (!reply) return fail(in, "Error getting metrics: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    in.io.line(reply->body);
    return kExitOk;
}

int operator_scheduler_get(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto reply = client->get("/v1/operator/scheduler/configuration");
    if (!reply) return fail(in, "Error querying scheduler configuration: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    cluster::SchedulerConfigResponse response;
    if (auto decoded = model::json::decode(reply->body, response); !decoded)
        return fail(in, "Error querying scheduler configuration: {}", decoded.error());
    const auto& config = response.scheduler_config();
    const auto& preemption = config.preemption_config();
    in.io.line(key_values(
        {{"Scheduler Algorithm", config.scheduler_algorithm()},
         {"Memory Oversubscription", true_or_false(config.memory_oversubscription_enabled())},
         {"Reject Job Registration", true_or_false(config.reject_job_registration())},
         {"Pause Eval Broker", true_or_false(config.pause_eval_broker())},
         {"Preemption System Scheduler", true_or_false(preemption.system_scheduler_enabled())},
         {"Preemption Service Scheduler", true_or_false(preemption.service_scheduler_enabled())},
         {"Preemption Batch Scheduler", true_or_false(preemption.batch_scheduler_enabled())},
         {"Preemption SysBatch Scheduler", true_or_false(preemption.sys_batch_scheduler_enabled())},
         {"Node Limit For Feasibility Checks", std::to_string(config.node_limit_for_feasibility_checks())},
         {"Batch Queue Order",
          config.batch_queue_order().empty() ? "fair-share" : config.batch_queue_order()},
         {"Default Isolation",
          config.default_isolation().empty() ? "privileged" : config.default_isolation()},
         {"Modify Index", std::to_string(config.modify_index())}}));
    return kExitOk;
}

int operator_scheduler_set(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::SchedulerConfigResponse current;
    if (auto got = client->get_message("/v1/operator/scheduler/configuration", current); !got)
        return fail(in, "Error querying for current scheduler configuration: {}", got.error());
    auto& config = *current.mutable_scheduler_config();
    auto algorithm = in.text("scheduler-algorithm");
    if (!algorithm.empty()) config.set_scheduler_algorithm(algorithm);
    if (in.given("batch-queue-order")) config.set_batch_queue_order(in.text("batch-queue-order"));
    if (in.given("default-isolation")) config.set_default_isolation(in.text("default-isolation"));
    if (in.given("memory-oversubscription"))
        config.set_memory_oversubscription_enabled(in.on("memory-oversubscription"));
    if (in.given("reject-job-registration"))
        config.set_reject_job_registration(in.on("reject-job-registration"));
    if (in.given("pause-eval-broker")) config.set_pause_eval_broker(in.on("pause-eval-broker"));
    auto& preemption = *config.mutable_preemption_config();
    if (in.given("preempt-batch-scheduler"))
        preemption.set_batch_scheduler_enabled(in.on("preempt-batch-scheduler"));
    if (in.given("preempt-service-scheduler"))
        preemption.set_service_scheduler_enabled(in.on("preempt-service-scheduler"));
    if (in.given("preempt-sysbatch-scheduler"))
        preemption.set_sys_batch_scheduler_enabled(in.on("preempt-sysbatch-scheduler"));
    if (in.given("preempt-system-scheduler"))
        preemption.set_system_scheduler_enabled(in.on("preempt-system-scheduler"));
    if (in.given("node-limit-for-feasibility-checks")) {
        if (in.number("node-limit-for-feasibility-checks") < 0)
            return fail_text(in, "-node-limit-for-feasibility-checks cannot be negative");
        config.set_node_limit_for_feasibility_checks(
            static_cast<uint64_t>(in.number("node-limit-for-feasibility-checks")));
    }
    api::QueryParams query;
    if (in.given("check-index")) query.emplace_back("cas", in.text("check-index"));
    if (const auto known = client->check_agent_knows(config); !known)
        return fail(in, "Error setting scheduler configuration: {}", known.error());
    auto reply = client->put("/v1/operator/scheduler/configuration", model::json::encode(config), query);
    auto value = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    if (!value) return fail(in, "Error setting scheduler configuration: {}", value.error());
    if (!field(*value, "Updated").bool_value())
        return fail_text(in, "Scheduler configuration could not be atomically updated, please try again");
    in.io.line("Scheduler configuration updated!");
    return kExitOk;
}

}  // namespace

std::vector<Command> misc_commands() {
    return {
        {.name = "agent-info",
         .synopsis = "Shows an agent's runtime statistics",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = agent_info},
        {.name = "version",
         .synopsis = "Prints the drover version",
         .general = General::None,
         .run = version},
        {.name = "status",
         .synopsis = "Shows the status of any object by its ID",
         .usage = "[options] [<identifier>]",
         .description = "Accepts the ID or ID prefix of a job, evaluation, allocation, node, deployment, "
                        "namespace or quota. Without an argument, lists the jobs.",
         .flags = {kVerbose, kUi},
         .args = {0, 1, "This command takes up to one argument"},
         .run = status,
         .common = true},
        {.name = "system gc", .synopsis = "Runs garbage collection now", .run = system_gc},
        {.name = "system reconcile summaries",
         .synopsis = "Reconciles the summaries of all registered jobs",
         .run = system_reconcile},
        {.name = "operator api",
         .synopsis = "Sends a request to the HTTP API",
         .usage = "[options] <path> [<body>]",
         .flags = {{"X", kText, "The HTTP method. Default: GET, or PUT with a body."},
                   {"H", kList, "A request header, as \"name: value\"."},
                   {"dryrun", kBool, "Print the equivalent curl command instead of sending the request."},
                   {"verbose", kBool, "Also print the response status."},
                   kFilter},
         .args = {1, 2, "This command takes one or two arguments: <path> [<body>]"},
         .run = operator_api},
        {.name = "operator metrics",
         .synopsis = "Prints an agent's metrics",
         .usage = "[options]",
         .flags = {{"pretty", kBool, "Indent the JSON output."},
                   {"format", kText, "The output format: json or prometheus. Default: json."},
                   kJson,
                   kTemplate},
         .run = operator_metrics},
        {.name = "operator scheduler get-config",
         .synopsis = "Shows the scheduler's configuration",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = operator_scheduler_get},
        {.name = "operator scheduler set-config",
         .synopsis = "Updates the scheduler's configuration",
         .usage = "[options]",
         .description = "Settings whose flags are not given keep their current values.",
         .flags = {{"check-index", kInt, "Update only if the configuration has this modify index."},
                   {"scheduler-algorithm", kText,
                    "The placement algorithm: binpack or spread. Default: unchanged."},
                   {"batch-queue-order", kText,
                    "The order of waiting batch jobs: fair-share or fifo. Default: unchanged."},
                   {"default-isolation", kText,
                    "The isolation level of new namespaces: privileged, baseline or restricted. Default: "
                    "unchanged."},
                   {"memory-oversubscription", kBool,
                    "Allow tasks to use more memory than they reserve. Default: unchanged."},
                   {"reject-job-registration", kBool, "Reject job registrations. Default: unchanged."},
                   {"pause-eval-broker", kBool, "Pause scheduling. Default: unchanged."},
                   {"preempt-batch-scheduler", kBool,
                    "Allow batch jobs to preempt other allocations. Default: unchanged."},
                   {"preempt-service-scheduler", kBool,
                    "Allow service jobs to preempt other allocations. Default: unchanged."},
                   {"preempt-sysbatch-scheduler", kBool,
                    "Allow sysbatch jobs to preempt other allocations. Default: unchanged."},
                   {"preempt-system-scheduler", kBool,
                    "Allow system jobs to preempt other allocations. Default: unchanged."},
                   {"node-limit-for-feasibility-checks", kInt,
                    "Stored for compatibility; has no effect. Default: unchanged."}},
         .run = operator_scheduler_set},
        {.name = "server members",
         .synopsis = "Lists the servers and marks the leaders",
         .usage = "[options]",
         .flags = {{"detailed", kBool, "An alias for -verbose."}, kVerbose, kJson, kTemplate, kUi},
         .run = server_members},
    };
}

}  // namespace drover::cli
