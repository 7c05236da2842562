// SPDX-License-Identifier: Apache-2.0
// The `quota` commands.
#include "base/files.h"
#include "base/strings.h"
#include "cli/framework/spec_file.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/namespace/quota_text.h"

namespace drover::cli {
namespace {

constexpr std::string_view kQuotaHcl =
    R"(# A resource quota, for `drover quota apply`. Attach it to a namespace with
# `drover namespace apply -quota small NAME`.
name        = "small"
description = "For a team's experiments"

# One block per region. An omitted value or 0 means unlimited.
limit {
  region = "global"

  region_limit {
    cpu         = 2500 # MHz
    memory      = 1000 # MB
    memory_max  = 2000
    cores       = 2
    allocations = 20

    # disk   = 10000 # MB of ephemeral_disk
    # ports  = 50
    # stored = 100   # MB of jobs and variables on the servers

    # device "nvidia/gpu" { count = 1 }
  }

  # Lent to other jobs while idle, and reclaimed by preempting them.
  # guaranteed {
  #   device "nvidia/gpu" { count = 1 }
  # }
}
)";

constexpr std::string_view kQuotaJson = R"({
  "Name": "small",
  "Description": "For a team's experiments",
  "Limits": [
    {
      "Region": "global",
      "RegionLimit": {
        "CPU": 2500,
        "MemoryMB": 1000,
        "MemoryMaxMB": 2000,
        "Cores": 2,
        "Allocations": 20
      }
    }
  ]
}
)";

std::string quotas_table(const std::vector<model::QuotaSpec>& quotas) {
    std::vector<Row> rows = {{"Name", "Description"}};
    for (const auto& quota : quotas) rows.push_back({quota.name(), quota.description()});
    return table(rows);
}

// Resolves a name or a unique prefix. Prints an error and returns nullopt otherwise.
std::optional<model::QuotaSpec> find_quota(Invocation& in, api::Client& client, const std::string& typed) {
    auto quotas = get_list<model::QuotaSpec>(client, "/v1/quotas", {{"prefix", typed}});
    if (!quotas) return fail(in, "Error retrieving quota: {}", quotas.error()), std::nullopt;
    for (auto& quota : *quotas)
        if (quota.name() == typed || quotas->size() == 1) return std::move(quota);
    if (quotas->empty())
        fail(in, "Error retrieving quota: Quota {} matched no quotas", quoted(typed));
    else
        fail(in, "Prefix matched multiple quotas\n\n{}", quotas_table(*quotas));
    return std::nullopt;
}

// An unknown region is not an error, because it may join the cluster later.
void warn_of_unknown_regions(Invocation& in, api::Client& client, const model::QuotaSpec& quota) {
    const auto reply = client.get("/v1/regions");
    model::StringList regions;
    if (!reply || !model::json::decode(reply->body, regions)) return;
    const std::vector<std::string> known(regions.values().begin(), regions.values().end());
    for (const auto& limit : quota.limits())
        if (std::ranges::find(known, limit.region()) == known.end())
            in.io.warn_line(
                fmt::format("Warning: the limit for region {} has no effect; the known regions are: {}",
                            quoted(limit.region()), join(known, ", ")));
}

int quota_apply(Invocation& in) {
    model::QuotaSpec quota;
    if (auto read = read_spec_file(in, in.args[0], quota); !read)
        return fail(in, "Error parsing quota specification: {}", read.error());
    auto client = make_client(in);
    if (!client) return kExitError;
    if (const auto known = client->check_agent_knows(quota); !known)
        return fail(in, "Error applying quota specification: {}", known.error());
    if (auto reply = client->put("/v1/quota", model::json::encode(quota)); !reply)
        return fail(in, "Error applying quota specification: {}", reply.error());
    in.io.line(fmt::format("Successfully applied quota specification {}!", quoted(quota.name())));
    warn_of_unknown_regions(in, *client, quota);
    return kExitOk;
}

int quota_delete(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (auto reply = client->erase("/v1/quota/" + api::escape_segment(in.args[0])); !reply)
        return fail(in, "Error deleting quota: {}", reply.error());
    in.io.line(fmt::format("Successfully deleted quota {}!", quoted(in.args[0])));
    return kExitOk;
}

int quota_init(Invocation& in) {
    const bool json = in.on("json");
    const auto path = in.args.empty() ? std::string(json ? "spec.json" : "spec.hcl") : in.args[0];
    if (path_exists(path)) return fail(in, "Quota specification {} already exists", quoted(path));
    if (auto written = write_file(path, json ? kQuotaJson : kQuotaHcl, 0644); !written)
        return fail(in, "Failed to write {}: {}", quoted(path), written.error());
    in.io.line(fmt::format("Example quota specification written to {}", path));
    return kExitOk;
}

int quota_inspect(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto quota = find_quota(in, *client, in.args[0]);
    if (!quota) return kExitError;
    const auto usages = usages_of(*client, *quota);
    std::string found, failures;
    const auto add = [](std::string& out, const std::string& region, const auto& append) {
        if (!out.empty()) out += ',';
        model::json::append_quoted(out, region);
        out += ':';
        append(out);
    };
    for (const auto& [region, usage] : usages.found)
        add(found, region, [&, &usage = usage](std::string& out) { out += model::json::encode(usage); });
    for (const auto& [region, why] : usages.failures)
        add(failures, region,
            [&, &why = why](std::string& out) { model::json::append_quoted(out, why.message()); });
    return print_data(in, fmt::format("{{\"Spec\":{},\"UsageLookupErrors\":{{{}}},\"Usages\":{{{}}}}}",
                                      model::json::encode(*quota), failures, found));
}

int quota_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto quotas = get_list<model::QuotaSpec>(*client, "/v1/quotas");
    if (!quotas) return fail(in, "Error retrieving quotas: {}", quotas.error());
    if (wants_data(in)) return print_data(in, model::json::encode_list(*quotas));
    in.io.line(quotas->empty() ? "No quotas found" : quotas_table(*quotas));
    return kExitOk;
}

int quota_status(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto quota = find_quota(in, *client, in.args[0]);
    if (!quota) return kExitError;
    if (wants_data(in)) return print_data(in, model::json::encode(*quota));
    in.io.line(key_values({{"Name", quota->name()},
                           {"Description", quota->description()},
                           {"Limits", std::to_string(quota->limits_size())}}));
    return show_limits(in, *client, *quota);
}

}  // namespace

std::vector<Command> quota_commands() {
    return {
        {.name = "quota apply",
         .synopsis = "Creates or updates a quota",
         .usage = "[options] <input>",
         .description =
             "Reads a specification from a file, or from standard input with \"-\"; 'quota init' writes an "
             "example. A limit below the current usage blocks new allocations but stops none.",
         .flags = {{"json", kBool, "Parse the input as JSON instead of HCL."}},
         .args = one_argument("<input>"),
         .run = quota_apply},
        {.name = "quota delete",
         .synopsis = "Deletes a quota that no namespace uses",
         .usage = "<quota>",
         .args = one_argument("<quota>"),
         .run = quota_delete},
        {.name = "quota init",
         .synopsis = "Writes an example quota specification",
         .usage = "[options] [<filename>]",
         .general = General::None,
         .flags = {{"json", kBool, "Write JSON instead of HCL."}},
         .args = {0, 1, "This command takes no arguments or one: <filename>"},
         .run = quota_init},
        {.name = "quota inspect",
         .synopsis = "Prints a quota and its usage as JSON",
         .usage = "[options] <quota>",
         .flags = {kJson, kTemplate},
         .args = one_argument("<quota>"),
         .run = quota_inspect},
        {.name = "quota list",
         .synopsis = "Lists quotas",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = quota_list},
        {.name = "quota status",
         .synopsis = "Shows a quota's limits and usage",
         .usage = "[options] <quota>",
         .flags = {kJson, kTemplate},
         .args = one_argument("<quota>"),
         .run = quota_status},
    };
}

}  // namespace drover::cli
