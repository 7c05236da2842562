// SPDX-License-Identifier: Apache-2.0
// The `migrate check` and `migrate state` commands.
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "daemon/agent_config.h"
#include "daemon/agent_nomad_state.h"
#include "daemon/agent_protection.h"
#include "daemon/config_findings.h"
#include "daemon/plugin_findings.h"
#include "jobspec/agent_config.h"
#include "jobspec/client_options.h"
#include "migrate/snapshot/data_dir.h"
#include "migrate/snapshot/job_starts.h"
#include "migrate/snapshot/preflight.h"

namespace drover::cli {
namespace {

constexpr int kExitUnsafe = 2;

Result<migrate::ApiData> query_nomad(api::Client& client) {
    migrate::ApiData data;
    DROVER_CHECK(client.get_message("/v1/operator/autopilot/configuration", data.autopilot));
    // A lesser token would silently see only some of the claims.
    if (auto tokens = client.get("/v1/acl/tokens", {{"per_page", "1"}});
        !tokens && tokens.error().code() == Code::PermissionDenied)
        return tokens.error();
    DROVER_TRY(const auto jwks, client.get("/.well-known/jwks.json"));
    data.jwks = jwks.body;
    DROVER_TRY(const auto namespaces, get_list<model::Namespace>(client, "/v1/namespaces"));
    std::set<std::string> seen;
    for (const auto& one : namespaces) {
        auto claims =
            get_list<model::HostVolumeClaim>(client, "/v1/volumes/claims", {{"namespace", one.name()}});
        if (!claims && claims.error().code() == Code::NotFound) break;  // Nomad 1.9 has no sticky volumes
        if (!claims) return claims.error();
        for (const auto& claim : *claims)
            if (seen.insert(claim.id()).second) data.claims.push_back(claim);
    }
    return data;
}

// Reads the snapshot, and Nomad's API if -address is given. Prints any error.
std::optional<migrate::Import> load_import(Invocation& in) {
    std::optional<migrate::ApiData> api;
    if (in.given("address")) {
        auto client = make_client(in);
        if (!client) return std::nullopt;
        auto data = query_nomad(*client);
        if (!data) {
            fail(in, "Error querying Nomad: {}\n-address needs running Nomad servers and a management token.",
                 data.error());
            return std::nullopt;
        }
        api = std::move(*data);
    }
    auto imported = migrate::import_snapshot(in.text("snapshot"), api, in.io.clock());
    if (imported) return std::move(*imported);
    fail(in, "Error reading the snapshot: {}", imported.error());
    return std::nullopt;
}

// Loads one agent's configuration, and reports what `config validate` would.
Result<migrate::NamedConfig> load_nomad_config(const std::string& path, migrate::Report& report) {
    agentconfig::AgentConfig from_files;
    std::vector<std::string> files;
    jobspec::ProtectiveSwitches switches;
    const auto track = [&](const auto& file, const auto& layer) { switches.add(file, layer); };
    DROVER_CHECK(jobspec::load_agent_config(path, from_files, files, track));
    if (files.empty()) return Error(Code::NotFound, "it has no *.hcl or *.json file");
    auto config = jobspec::default_agent_config();
    jobspec::merge_agent_config(config, from_files);
    auto findings = daemon::find_config_problems(config);
    daemon::check_plugin_blocks(config, files, findings);
    std::ranges::move(daemon::protection_problems(config, switches), std::back_inserter(findings.errors));
    if (const auto idle = jobspec::idle_keys(config, false); !idle.empty())
        findings.warnings.push_back(
            fmt::format("these keys have no effect in drover: {}.", join(idle, ", ")));
    for (const auto& error : findings.errors) report.risks.insert(path + ": " + error);
    for (const auto& warning : findings.warnings) report.notes.insert(path + ": " + warning);
    return migrate::NamedConfig{path, std::move(config)};
}

std::vector<migrate::ClientSetup> client_setups(const std::vector<migrate::NamedConfig>& configs) {
    std::vector<migrate::ClientSetup> clients;
    for (auto [path, config] : configs) {
        if (!config.client().enabled()) continue;
        jobspec::normalize_list_options(*config.mutable_client());
        jobspec::complete_plugin_blocks(config);
        clients.push_back({path, config, daemon::plugin_blocks(config, {})});
    }
    return clients;
}

void print_import(Invocation& in, const migrate::Import& imported) {
    const auto& report = imported.report;
    KeyValues counts;
    for (const auto& [kind, count] : report.moved)
        if (count > 0) counts.emplace_back(kind, std::to_string(count));
    in.io.line(in.io.bold(fmt::format("Objects to move, at index {}", imported.snapshot.index)));
    in.io.line(key_values(counts));
    const auto section = [&](std::string_view title, const std::set<std::string>& findings) {
        if (!findings.empty()) in.io.line("\n" + in.io.bold(title));
        for (const auto& finding : findings) in.io.line("- " + finding);
    };
    section("Notes", report.notes);
    section("Data that would be lost", report.losses);
    section("Tasks that would restart", report.restarts);
    section("Risks", report.risks);
    in.io.line("");
}

int check_migration(Invocation& in) {
    if (in.text("snapshot").empty()) return usage_error(in, "-snapshot is required");
    auto imported = load_import(in);
    if (!imported) return kExitError;
    auto& report = imported->report;
    std::vector<migrate::NamedConfig> configs;
    for (const auto& path : in.list("config")) {
        auto config = load_nomad_config(path, report);
        if (!config) return fail(in, "Error loading configuration from {}: {}", path, config.error());
        configs.push_back(std::move(*config));
    }
    migrate::run_preflight(imported->state, configs, report);
    const auto clients = client_setups(configs);
    if (const auto checked = migrate::check_job_starts(imported->state, clients, report); !checked)
        return fail(in, "Error checking whether the tasks could start: {}", checked.error());
    print_import(in, *imported);
    if (!report.safe())
        in.io.line("The move is not safe. Resolve the findings, save a new snapshot and check again.");
    else if (clients.empty())
        in.io.line(
            "The state is safe to import, but tasks may be unable to start again. To find out, repeat the "
            "check with each kind of client's -config.");
    else
        in.io.line("The move is safe. Next, run: drover migrate state");
    return report.safe() ? kExitOk : kExitUnsafe;
}

int import_server_state(Invocation& in) {
    const auto dir = in.text("data-dir");
    if (in.text("snapshot").empty() || dir.empty())
        return usage_error(in, "-snapshot and -data-dir are required");
    agentconfig::AgentConfig target;
    target.set_data_dir(dir);
    target.mutable_server()->set_enabled(true);
    if (!daemon::check_no_nomad_state(target))
        return fail(in, "Error: {} is in use as Nomad's data directory. Choose an empty directory", dir);
    const auto imported = load_import(in);
    if (!imported) return kExitError;
    print_import(in, *imported);
    if (!imported->report.losses.empty() && !in.on("force"))
        return fail(in, "Nothing was written, because data would be lost. To accept that, pass -force.");
    const auto written = migrate::write_data_dir(*imported, dir);
    if (!written) return fail(in, "Error writing the state: {}", written.error());
    in.io.line(*written ? fmt::format("Wrote the state to {}.", dir)
                        : fmt::format("{} already holds this snapshot, and was not changed.", dir));
    in.io.line(
        "Once Nomad's servers have stopped, start one drover server with this data_dir, and then the\n"
        "others with empty ones. The cluster starts on hold; see: drover migrate status");
    return kExitOk;
}

}  // namespace

std::vector<Command> migrate_snapshot_commands() {
    const Flag snapshot{"snapshot", kText, "The file from 'nomad operator snapshot save'. Required."};
    return {
        {.name = "migrate check",
         .synopsis = "Checks whether a Nomad cluster can move to drover",
         .usage = "[options]",
         .description = "Reports what will move, what would be lost, which tasks would restart, and which "
                        "settings put the move at risk. Changes nothing, and contacts Nomad only if -address "
                        "is given. Exits with 0 if the move is safe, 2 if it is not, and 1 on an error.",
         .flags = {snapshot,
                   {"config", kList,
                    "The configuration file or directory of one Nomad agent. Give one for each kind of "
                    "server and client."}},
         .run = check_migration},
        {.name = "migrate state",
         .synopsis = "Imports a Nomad snapshot into a new data directory",
         .usage = "[options]",
         .description =
             "Writes the data directory of the first drover server; the others start empty and "
             "join it. If -address is given, also reads sticky volume claims and autopilot settings "
             "from Nomad's API, with a management token. Safe to interrupt and repeat.",
         .flags = {snapshot,
                   {"data-dir", kText, "The first server's data_dir, which must not be Nomad's. Required."},
                   {"force", kBool, "Import even if the report lists data that would be lost."}},
         .run = import_server_state}};
}

}  // namespace drover::cli
