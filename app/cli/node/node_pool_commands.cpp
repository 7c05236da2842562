// SPDX-License-Identifier: Apache-2.0
// The `node pool` commands.
#include "cli/framework/spec_file.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr std::string_view kPoolExampleHcl = R"(# A node pool: drover node pool apply FILE
node_pool "example" {
  description = "Nodes for the web team"

  meta {
    team = "web"
  }

  # The lifetime of the signed identities of the pool's nodes.
  node_identity_ttl = "24h"

  # Overrides the cluster's scheduler configuration for the pool's jobs.
  # scheduler_config {
  #   scheduler_algorithm             = "spread"
  #   memory_oversubscription_enabled = true
  # }
}
)";

constexpr std::string_view kPoolExampleJson = R"({
  "Name": "example",
  "Description": "Nodes for the web team",
  "Meta": {"team": "web"},
  "NodeIdentityTTL": "24h",
  "SchedulerConfiguration": {"SchedulerAlgorithm": "binpack", "MemoryOversubscriptionEnabled": null}
}
)";

std::string pools_table(const std::vector<model::NodePool>& pools) {
    std::vector<Row> rows = {{"Name", "Description"}};
    for (const auto& pool : pools) rows.push_back({pool.name(), pool.description()});
    return table(rows);
}

// Resolves the first argument, a name or a unique prefix. Prints an error and returns nullopt otherwise.
std::optional<model::NodePool> find_node_pool(Invocation& in, api::Client& client) {
    const auto& name = in.args[0];
    const auto pools = get_list<model::NodePool>(client, "/v1/node/pools", {{"prefix", name}});
    if (!pools)
        fail(in, "Error retrieving node pool: {}", pools.error());
    else if (pools->empty())
        fail(in, "No node pool with prefix {:?} found", name);
    else if (pools->size() > 1 && pools->front().name() != name)  // an exact match sorts first
        fail(in, "Prefix matched multiple node pools\n\n{}", pools_table(*pools));
    else
        return pools->front();
    return std::nullopt;
}

// Prints a page of the pool's nodes or jobs. `show` formats their table.
template <class Stub, class Show>
int list_in_pool(Invocation& in, std::string_view what, Show show) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto pool = find_node_pool(in, *client);
    if (!pool) return kExitError;
    const auto reply = client->get(
        fmt::format("/v1/node/pool/{}/{}", api::escape_segment(pool->name()), what), page_query(in));
    if (!reply) return fail(in, "Error querying {}: {}", what, reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    const auto stubs = read_list<Stub>(reply->body);
    if (!stubs) return fail(in, "Error querying {}: {}", what, stubs.error());
    in.io.line(stubs->empty() ? fmt::format("No {}", what) : show(*stubs, *client));
    show_next_page(in, *reply);
    return kExitOk;
}

int node_pool_apply(Invocation& in) {
    model::NodePoolFile file;
    const auto parsed = in.on("json") ? read_spec_file(in, in.args[0], *file.mutable_node_pool())
                                      : read_spec_file(in, in.args[0], file);
    if (!parsed) return fail(in, "Error reading node pool: {}", parsed.error());
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto reply = client->put("/v1/node/pools", model::json::encode(file.node_pool()));
    if (!reply) return fail(in, "Error applying node pool: {}", reply.error());
    in.io.line(fmt::format("Successfully applied node pool {:?}!", file.node_pool().name()));
    return kExitOk;
}

int node_pool_delete(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto reply = client->erase("/v1/node/pool/" + api::escape_segment(in.args[0]));
    if (!reply) return fail(in, "Error deleting node pool: {}", reply.error());
    in.io.line(fmt::format("Successfully deleted node pool {:?}!", in.args[0]));
    return kExitOk;
}

std::string pool_settings_text(const model::NodePool& pool) {
    if (!pool.has_scheduler_configuration()) return "No scheduler configuration";
    const auto& settings = pool.scheduler_configuration();
    KeyValues pairs = {{"Scheduler Algorithm", settings.scheduler_algorithm()}};
    if (settings.has_memory_oversubscription_enabled())
        pairs.emplace_back("Memory Oversubscription Enabled",
                           true_or_false(settings.memory_oversubscription_enabled()));
    return key_values(pairs);
}

int node_pool_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto pool = find_node_pool(in, *client);
    if (!pool) return kExitError;
    if (wants_data(in)) return print_data(in, model::json::encode(*pool));
    in.io.line(key_values({{"Name", pool->name()},
                           {"Description", pool->description()},
                           {"Node Identity TTL", format_duration(pool->node_identity_ttl())}}));
    const std::map<std::string, std::string> meta(pool->meta().begin(), pool->meta().end());
    in.io.line("\n" + in.io.bold("Metadata"));
    in.io.line(meta.empty() ? "No metadata" : key_values({meta.begin(), meta.end()}));
    in.io.line("\n" + in.io.bold("Scheduler Configuration"));
    in.io.line(pool_settings_text(*pool));
    return kExitOk;
}

int node_pool_init(Invocation& in) {
    const auto format = in.text("out");
    if (format != "hcl" && format != "json")
        return usage_error(in, fmt::format("-out must be hcl or json, found {:?}", format));
    return write_example_spec(in, "node pool", "pool.nomad." + format,
                              format == "hcl" ? kPoolExampleHcl : kPoolExampleJson, in.on("quiet"));
}

int node_pool_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto reply = client->get("/v1/node/pools", page_query(in));
    if (!reply) return fail(in, "Error querying node pools: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    auto pools = read_list<model::NodePool>(reply->body);
    if (!pools) return fail(in, "Error querying node pools: {}", pools.error());
    in.io.line(pools_table(*pools));
    show_next_page(in, *reply);
    return kExitOk;
}

int node_pool_nodes(Invocation& in) {
    return list_in_pool<model::NodeListStub>(in, "nodes", [&](const auto& nodes, const api::Client&) {
        std::vector<Row> rows = {{"ID", "DC", "Name", "Class", "Drain", "Eligibility", "Status"}};
        for (const auto& node : nodes)
            rows.push_back({limit_id(node.id(), id_length(in)), node.datacenter(), node.name(),
                            node.node_class(), true_or_false(node.drain()), node.scheduling_eligibility(),
                            node.status()});
        return table(rows);
    });
}

int node_pool_jobs(Invocation& in) {
    return list_in_pool<model::JobListStub>(in, "jobs", [](const auto& jobs, const api::Client& client) {
        return jobs_table(jobs, client.options().namespace_name == "*");
    });
}

}  // namespace

std::vector<Command> node_pool_commands() {
    return {
        {.name = "node pool init",
         .synopsis = "Writes an example node pool specification",
         .usage = "[options] [<filename>]",
         .description =
             "The default name is pool.nomad.hcl or pool.nomad.json. An existing file is never overwritten.",
         .general = General::None,
         .flags = {{"out", kText, "The format: hcl or json.", "hcl"},
                   {"quiet", kBool, "Print nothing on success."}},
         .args = {0, 1, "This command takes no arguments or one: <filename>"},
         .run = node_pool_init},
        {.name = "node pool info",
         .synopsis = "Shows a node pool and its scheduler settings",
         .usage = "[options] <node-pool>",
         .flags = {kJson, kTemplate},
         .args = one_argument("<node-pool>"),
         .run = node_pool_info},
        {.name = "node pool apply",
         .synopsis = "Creates or updates a node pool from a file",
         .usage = "[options] <path>",
         .flags = {{"json", kBool, "Parse the input as JSON instead of HCL."}},
         .args = one_argument("<path>"),
         .run = node_pool_apply},
        {.name = "node pool delete",
         .synopsis = "Deletes an unused node pool",
         .usage = "[options] <node-pool>",
         .args = one_argument("<node-pool>"),
         .run = node_pool_delete},
        {.name = "node pool list",
         .synopsis = "Lists node pools",
         .usage = "[options]",
         .flags = {kFilter, kPerPage, kPageToken, kJson, kTemplate},
         .run = node_pool_list},
        {.name = "node pool nodes",
         .synopsis = "Lists the nodes of a pool",
         .usage = "[options] <node-pool>",
         .flags = {kFilter, kPerPage, kPageToken, kJson, kTemplate, kVerbose},
         .args = one_argument("<node-pool>"),
         .run = node_pool_nodes},
        {.name = "node pool jobs",
         .synopsis = "Lists the jobs of a pool",
         .usage = "[options] <node-pool>",
         .flags = {kFilter, kPerPage, kPageToken, kJson, kTemplate},
         .args = one_argument("<node-pool>"),
         .run = node_pool_jobs},
    };
}

}  // namespace drover::cli
