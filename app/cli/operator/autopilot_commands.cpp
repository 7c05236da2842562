// SPDX-License-Identifier: Apache-2.0
// The `operator autopilot` commands.
#include "api/client/request_failure.h"
#include "base/clock.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "proto/cluster/operator.pb.h"

namespace drover::cli {
namespace {

constexpr std::string_view kAutopilot = "/v1/operator/autopilot/configuration";

// Uses Go's default time format, which scripts expect in this output.
std::string format_go_time(int64_t unix_ns) {
    return unix_ns <= 0 ? "" : format_utc(unix_ns, "%Y-%m-%d %H:%M:%S +0000 UTC");
}

int autopilot_get(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto reply = client->get(kAutopilot);
    if (!reply) return fail(in, "Error querying Autopilot configuration: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    model::AutopilotConfiguration config;
    if (auto read = model::json::decode(reply->body, config); !read)
        return fail(in, "Error querying Autopilot configuration: {}", read.error());
    in.io.line(fmt::format(
        "CleanupDeadServers = {}\nLastContactThreshold = {}\nMaxTrailingLogs = {}\nMinQuorum = {}\n"
        "ServerStabilizationTime = {}\nEnableRedundancyZones = {}\nDisableUpgradeMigration = {}\n"
        "EnableCustomUpgrades = {}",
        config.cleanup_dead_servers(), format_duration(config.last_contact_threshold()),
        config.max_trailing_logs(), config.min_quorum(), format_duration(config.server_stabilization_time()),
        config.enable_redundancy_zones(), config.disable_upgrade_migration(),
        config.enable_custom_upgrades()));
    return kExitOk;
}

int autopilot_set(Invocation& in) {
    for (const char* name : {"max-trailing-logs", "min-quorum"})
        if (in.given(name) && in.number(name) < 0) return fail(in, "-{} cannot be negative", name);
    auto client = make_client(in);
    if (!client) return kExitError;
    model::AutopilotConfiguration config;
    if (auto got = client->get_message(kAutopilot, config); !got)
        return fail(in, "Error querying for Autopilot configuration: {}", got.error());
    if (in.given("cleanup-dead-servers")) config.set_cleanup_dead_servers(in.on("cleanup-dead-servers"));
    if (in.given("max-trailing-logs"))
        config.set_max_trailing_logs(static_cast<uint64_t>(in.number("max-trailing-logs")));
    if (in.given("min-quorum")) config.set_min_quorum(static_cast<uint64_t>(in.number("min-quorum")));
    if (in.given("last-contact-threshold"))
        config.set_last_contact_threshold(in.number("last-contact-threshold"));
    if (in.given("server-stabilization-time"))
        config.set_server_stabilization_time(in.number("server-stabilization-time"));
    if (in.given("enable-redundancy-zones"))
        config.set_enable_redundancy_zones(in.on("enable-redundancy-zones"));
    if (in.given("disable-upgrade-migration"))
        config.set_disable_upgrade_migration(in.on("disable-upgrade-migration"));
    if (in.given("enable-custom-upgrades"))
        config.set_enable_custom_upgrades(in.on("enable-custom-upgrades"));
    auto reply = client->put(kAutopilot, model::json::encode(config),
                             {{"cas", std::to_string(config.modify_index())}});
    if (!reply) return fail(in, "Error setting Autopilot configuration: {}", reply.error());
    if (reply->body != "true")
        return fail_text(in, "Configuration could not be atomically updated, please try again");
    in.io.line("Configuration updated!");
    return kExitOk;
}

int autopilot_health(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    // An unhealthy cluster responds with status 429 and a normal body.
    auto reply = client->raw({"GET", client->target("/v1/operator/autopilot/health", {}), {}, ""});
    if (reply && reply->status != 200 && reply->status != 429)
        return fail(in, "Error querying Autopilot health: {}", api::response_error(*reply));
    cluster::OperatorHealth health;
    auto read = reply ? model::json::decode(reply->body, health) : Status(reply.error());
    if (!read) return fail(in, "Error querying Autopilot health: {}", read.error());
    if (wants_data(in)) return print_data(in, reply->body);
    std::vector<Row> rows = {{"ID", "Name", "Address", "SerfStatus", "Version", "Leader", "Voter", "Healthy",
                              "LastContact", "LastTerm", "LastIndex", "StableSince"}};
    for (const auto& server : health.servers())
        rows.push_back({server.id(), server.name(), server.address(), server.serf_status(), server.version(),
                        true_or_false(server.leader()), true_or_false(server.voter()),
                        true_or_false(server.healthy()), format_duration(server.last_contact()),
                        std::to_string(server.last_term()), std::to_string(server.last_index()),
                        format_go_time(server.stable_since())});
    std::string voters;
    for (const auto& id : health.voters()) voters += "\t" + id + "\n";
    in.io.line(fmt::format("Healthy: {}\nFailureTolerance: {}\nLeader: {}\nVoters:  \n{}Servers: \n{}\n",
                           health.healthy(), health.failure_tolerance(), health.leader(), voters,
                           table(rows)));
    return kExitOk;
}

}  // namespace

std::vector<Command> autopilot_commands() {
    return {
        {.name = "operator autopilot get-config",
         .synopsis = "Shows the autopilot configuration",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = autopilot_get},
        {.name = "operator autopilot set-config",
         .synopsis = "Updates the autopilot configuration",
         .usage = "[options]",
         .description = "Settings whose flags are not given keep their current values.",
         .flags = {{"cleanup-dead-servers", kBool,
                    "Remove failed servers if enough voters remain. Default: unchanged."},
                   {"min-quorum", kInt,
                    "The minimum number of voters to keep; 0 means bootstrap_expect. Default: unchanged."},
                   {"last-contact-threshold", kDuration,
                    "How long a healthy server may go without contact with the leader. Default: unchanged."},
                   {"max-trailing-logs", kInt,
                    "How many log entries a healthy server may lag behind. Default: unchanged."},
                   {"server-stabilization-time", kDuration,
                    "How long a new server must be healthy before it becomes a voter. Default: unchanged."},
                   {"enable-redundancy-zones", kBool,
                    "Stored for compatibility; has no effect. Default: unchanged."},
                   {"disable-upgrade-migration", kBool,
                    "Stored for compatibility; has no effect. Default: unchanged."},
                   {"enable-custom-upgrades", kBool,
                    "Stored for compatibility; has no effect. Default: unchanged."}},
         .run = autopilot_set},
        {.name = "operator autopilot health",
         .synopsis = "Shows server health and failure tolerance",
         .usage = "[options]",
         .flags = {kJson},
         .run = autopilot_health},
    };
}

}  // namespace drover::cli
