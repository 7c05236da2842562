// SPDX-License-Identifier: Apache-2.0
// The `namespace` commands.
#include <cmath>
#include <filesystem>

#include "base/clock.h"
#include "base/files.h"
#include "base/isolation_rules.h"
#include "base/strings.h"
#include "cli/framework/spec_file.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/namespace/quota_text.h"
#include "model/partitions.h"
#include "proto/cluster/namespaces.pb.h"
#include "proto/model/model.pb.h"
#include "proto/model/namespace_file.pb.h"

namespace drover::cli {
namespace {

constexpr int kExitJobsRefused = 2;

std::string level_of(const model::Namespace& one) {
    return one.isolation().empty() ? "privileged" : one.isolation();
}

std::string namespaces_table(const std::vector<model::Namespace>& namespaces) {
    std::vector<Row> rows = {{"Name", "Description"}};
    for (const auto& one : namespaces) rows.push_back({one.name(), one.description()});
    // Only where levels are in use, since scripts read the columns.
    if (std::ranges::any_of(namespaces, [](const auto& one) { return !one.isolation().empty(); })) {
        rows[0].emplace_back("Isolation");
        for (size_t i = 0; i < namespaces.size(); ++i) rows[i + 1].push_back(level_of(namespaces[i]));
    }
    return table(rows);
}

// Resolves a name or a unique prefix. Prints an error and returns nullopt otherwise.
std::optional<model::Namespace> find_namespace(Invocation& in, api::Client& client,
                                               const std::string& typed) {
    auto namespaces = get_list<model::Namespace>(client, "/v1/namespaces", {{"prefix", typed}});
    if (!namespaces) return fail(in, "Error retrieving namespaces: {}", namespaces.error()), std::nullopt;
    for (auto& one : *namespaces)
        if (one.name() == typed || namespaces->size() == 1) return std::move(one);
    if (namespaces->empty())
        fail(in, "Error retrieving namespaces: Namespace {} matched no namespaces", quoted(typed));
    else
        fail(in, "Prefix matched multiple namespaces\n\n{}", namespaces_table(*namespaces));
    return std::nullopt;
}

std::string comma_list(const google::protobuf::RepeatedPtrField<std::string>& names,
                       std::string_view none = "") {
    return names.empty() ? std::string(none) : join({names.begin(), names.end()}, ",");
}

// Reads the namespace from a file, or fetches the named one and applies the flags to it.
Status read_namespace(Invocation& in, api::Client& client, model::Namespace& out) {
    const auto& input = in.args[0];
    std::error_code ignored;
    if (input == "-" || (path_exists(input) && !std::filesystem::is_directory(input, ignored))) {
        if (in.given("isolation") || in.given("max-priority"))
            return make_error(Code::InvalidArgument,
                              "{:?} is a file: set isolation and max_priority in the file, or run "
                              "the command elsewhere",
                              input);
        if (in.given("description") || in.given("quota") || in.given("fair-share-weight"))
            in.io.warn_line("Flags are ignored when a file is specified!");
        if (in.on("json")) return read_spec_file(in, input, out);
        model::NamespaceFile file;
        DROVER_CHECK(read_spec_file(in, input, file));
        return model::json::decode(model::json::encode(file), out);
    }
    const auto known = client.get_message("/v1/namespace/" + api::escape_segment(input), out);
    if (!known && known.error().code() != Code::NotFound) return known.error();
    out.set_name(input);
    if (in.given("description")) out.set_description(in.text("description"));
    if (in.given("quota")) out.set_quota(in.text("quota"));
    if (in.given("isolation") && in.text("isolation").empty())
        return Error(Code::InvalidArgument,
                     "-isolation is empty: expected privileged, baseline or restricted");
    if (!known && in.on("dry-run"))
        in.io.warn_line(fmt::format("Namespace {} does not exist yet.", quoted(input)));
    if (in.given("isolation")) out.set_isolation(in.text("isolation"));
    if (in.given("max-priority")) out.set_max_priority(in.number("max-priority"));
    if (in.given("fair-share-weight")) {
        const auto text = in.text("fair-share-weight");
        const auto weight = parse_double(text);
        if (!weight || !std::isfinite(*weight))
            return make_error(Code::InvalidArgument, "invalid -fair-share-weight {:?}: expected a number",
                              text);
        out.set_fair_share_weight(*weight);
    }
    return {};
}

// Returns one line for each refusal of a current job.
Result<std::vector<std::string>> find_refusals(api::Client& client, const model::Namespace& proposed) {
    const auto reply = client.put("/v1/namespaces/check", model::json::encode(proposed));
    if (!reply && reply.error().code() == Code::NotFound)
        return Error(Code::Unimplemented,
                     "isolation levels and the runs block need drover 0.3.0 or later on the servers");
    if (!reply) return reply.error();
    DROVER_TRY(const auto jobs, read_list<cluster::RefusedJob>(reply->body));
    std::vector<std::string> lines;
    for (const auto& job : jobs)
        for (const auto& reason : job.reasons())
            lines.push_back(fmt::format("job {:?}: {}", job.job_id(), reason));
    return lines;
}

int show_dry_run(Invocation& in, const std::string& name, const std::vector<std::string>& refusals) {
    if (refusals.empty()) {
        in.io.line(fmt::format("Namespace {} would accept all of its jobs.", quoted(name)));
        return kExitOk;
    }
    in.io.line(fmt::format("Namespace {} would refuse:", quoted(name)));
    for (const auto& line : refusals) in.io.line("  " + line);
    return kExitJobsRefused;
}

int namespace_apply(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    model::Namespace one;
    if (auto read = read_namespace(in, *client, one); !read)
        return fail(in, "Error reading namespace: {}", read.error());
    // The check also keeps an older server from silently dropping these settings.
    std::vector<std::string> refusals;
    if (in.on("dry-run") || !one.isolation().empty() || one.max_priority() != 0 || one.has_runs()) {
        auto found = find_refusals(*client, one);
        if (!found) return fail(in, "Error checking namespace: {}", found.error());
        refusals = std::move(*found);
    }
    if (in.on("dry-run")) return show_dry_run(in, one.name(), refusals);
    if (const auto known = client->check_agent_knows(one); !known)
        return fail(in, "Error applying namespace: {}", known.error());
    if (auto reply = client->put("/v1/namespace", model::json::encode(one)); !reply)
        return fail(in, "Error applying namespace: {}", reply.error());
    in.io.line(fmt::format("Successfully applied namespace {}!", quoted(one.name())));
    if (!refusals.empty())
        in.io.warn_line("These jobs keep running, but get no new allocations until they are changed:");
    for (const auto& line : refusals) in.io.warn_line("  " + line);
    return kExitOk;
}

int namespace_delete(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (auto reply = client->erase("/v1/namespace/" + api::escape_segment(in.args[0])); !reply)
        return fail(in, "Error deleting namespace: {}", reply.error());
    in.io.line(fmt::format("Successfully deleted namespace {}!", quoted(in.args[0])));
    return kExitOk;
}

int namespace_inspect(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto one = find_namespace(in, *client, in.args[0]);
    return one ? print_data(in, model::json::encode(*one)) : kExitError;
}

int namespace_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto reply = client->get("/v1/namespaces");
    if (!reply) return fail(in, "Error retrieving namespaces: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    auto namespaces = read_list<model::Namespace>(reply->body);
    if (!namespaces) return fail(in, "Error retrieving namespaces: {}", namespaces.error());
    in.io.line(namespaces->empty() ? "No namespaces found" : namespaces_table(*namespaces));
    return kExitOk;
}

// The first row is for runs without a partition.
std::string partitions_table(const model::Namespace& ns) {
    std::vector<Row> rows = {{"Partition", "Pool", "Nodes", "Priority", "Default Time", "Max Time",
                              "CPUs/GPU", "MB/GPU", "MB/CPU"}};
    const auto number = [](int64_t value) { return value > 0 ? std::to_string(value) : "-"; };
    const auto time = [](int64_t value) { return value > 0 ? format_duration(value) : "-"; };
    const auto add = [&](const model::Partition& partition, std::string name) {
        const auto limits = model::run_limits_in(ns, partition.name());
        std::vector<std::string> nodes(partition.nodes().begin(), partition.nodes().end());
        if (!partition.node_class().empty()) nodes.insert(nodes.begin(), "class " + partition.node_class());
        rows.push_back({std::move(name), model::pool_of(ns, partition),
                        nodes.empty() ? "all" : join(nodes, ","), number(partition.priority()),
                        time(limits.default_time_limit()), time(limits.max_time_limit()),
                        number(limits.default_cpus_per_gpu()), number(limits.default_memory_per_gpu()),
                        number(limits.default_memory_per_cpu())});
    };
    add(model::Partition(), "<none>");
    for (const auto& partition : ns.runs().partitions())
        add(partition, partition.name() + (partition.name() == ns.runs().default_partition() ? "*" : ""));
    return table(rows);
}

void show_run_settings(Invocation& in, const model::Namespace& ns) {
    const auto& runs = ns.runs();
    const auto limit = [](int64_t ns) { return ns > 0 ? format_duration(ns) : "<none>"; };
    std::vector<std::string> volumes;
    for (const auto& volume : runs.volumes())
        volumes.push_back(fmt::format("{} at {}{}", volume.name(), volume.path(),
                                      volume.read_only() ? " (read-only)" : ""));
    const int64_t usual = runs.default_time_limit() > 0 ? runs.default_time_limit() : runs.max_time_limit();
    in.io.line("\n" + in.io.bold("Runs"));
    in.io.line(key_values(
        {{"Shared Volumes", join(volumes, ", ")},
         {"Default Time Limit", limit(usual)},
         {"Max Time Limit", limit(runs.max_time_limit())},
         {"Queue GPU Services", true_or_false(runs.queue_gpu_services())},
         {"Defaults", runs.defaults().empty() ? "drover" : runs.defaults()},
         {"Default Disk", runs.default_disk() > 0 ? fmt::format("{} MB", runs.default_disk()) : "<none>"}}));
    if (runs.user_namespaces()) in.io.line("\nBatch tasks may create user namespaces.");
    if (!runs.partitions().empty() || runs.default_cpus_per_gpu() > 0 || runs.default_memory_per_gpu() > 0 ||
        runs.default_memory_per_cpu() > 0)
        in.io.line("\n" + partitions_table(ns));
    if (runs.users().empty()) return;
    std::vector<Row> rows = {{"Token Name", "Unix User"}};
    for (const auto& [token, user] : runs.users()) rows.push_back({token, user});
    std::sort(rows.begin() + 1, rows.end());
    in.io.line("\n" + table(rows));
}

int namespace_status(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto one = find_namespace(in, *client, in.args[0]);
    if (!one) return kExitError;
    if (wants_data(in)) return print_data(in, model::json::encode(*one));
    const auto& capabilities = one->capabilities();
    in.io.line(key_values({{"Name", one->name()},
                           {"Description", one->description()},
                           {"Quota", one->quota()},
                           {"Enabled Drivers", comma_list(capabilities.enabled_task_drivers(), "*")},
                           {"Disabled Drivers", comma_list(capabilities.disabled_task_drivers())},
                           {"Enabled Network Modes", comma_list(capabilities.enabled_network_modes(), "*")},
                           {"Disabled Network Modes", comma_list(capabilities.disabled_network_modes())}}));
    const auto ceiling = one->max_priority() != 0         ? std::to_string(one->max_priority())
                         : level_of(*one) == "privileged" ? "<none>"
                                                          : std::to_string(kDefaultMaxPriority);
    in.io.line("\n" + in.io.bold("Isolation"));
    in.io.line(key_values({{"Level", level_of(*one)}, {"Max Priority", ceiling}}));
    if (one->has_fair_share_weight()) {
        in.io.line("\n" + in.io.bold("Fair Share"));
        in.io.line(fmt::format("Weight = {}", one->fair_share_weight()));
    }
    if (one->has_runs()) show_run_settings(in, *one);
    if (!one->meta().empty()) {
        const std::map<std::string, std::string> sorted(one->meta().begin(), one->meta().end());
        in.io.line("\n" + in.io.bold("Metadata"));
        in.io.line(key_values({sorted.begin(), sorted.end()}));
    }
    if (one->has_node_pool_configuration()) {
        const auto& pools = one->node_pool_configuration();
        in.io.line("\n" + in.io.bold("Node Pool Configuration"));
        in.io.line(key_values({{"Default", pools.default_()},
                               {"Allowed", comma_list(pools.allowed())},
                               {"Denied", comma_list(pools.denied())}}));
    }
    if (one->quota().empty()) return kExitOk;
    model::QuotaSpec quota;
    if (auto got = client->get_message("/v1/quota/" + api::escape_segment(one->quota()), quota); !got)
        return fail(in, "Error retrieving quota spec: {}", got.error());
    return show_limits(in, *client, quota);
}

}  // namespace

std::vector<Command> namespace_commands() {
    return {
        {.name = "namespace apply",
         .synopsis = "Creates or updates a namespace",
         .usage = "[options] <input>",
         .description = "The input is a specification file, \"-\" for standard input, or a namespace name. "
                        "With a name, only the settings given as flags change.",
         .flags = {{"description", kText, "A description of the namespace."},
                   {"quota", kText, "The quota to attach; an empty value detaches it."},
                   {"fair-share-weight", kText,
                    "The share of a busy cluster, relative to other namespaces. Default: 1."},
                   {"isolation", kText, "The isolation level: privileged, baseline or restricted."},
                   {"max-priority", kInt,
                    "The highest priority that a job may have. Default: 50, or any at level privileged."},
                   {"dry-run", kBool,
                    "Only list the jobs that would be refused. Exits with 2 if there are any."},
                   {"json", kBool, "Parse the input as JSON instead of HCL."}},
         .args = one_argument("<input>"),
         .run = namespace_apply},
        {.name = "namespace delete",
         .synopsis = "Deletes an empty namespace",
         .usage = "<namespace>",
         .args = one_argument("<namespace>"),
         .run = namespace_delete},
        {.name = "namespace inspect",
         .synopsis = "Shows a namespace as JSON",
         .usage = "[options] <namespace>",
         .flags = {kTemplate},
         .args = one_argument("<namespace>"),
         .run = namespace_inspect},
        {.name = "namespace list",
         .synopsis = "Lists namespaces",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = namespace_list},
        {.name = "namespace status",
         .synopsis = "Shows a namespace and its quota usage",
         .usage = "[options] <namespace>",
         .flags = {kJson, kTemplate},
         .args = one_argument("<namespace>"),
         .run = namespace_status},
    };
}

}  // namespace drover::cli
