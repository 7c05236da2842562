// SPDX-License-Identifier: Apache-2.0
// operator autopilot: what the leader does about servers, and how they are.
#include "base/clock.h"
#include "cli/framework/support.h"
#include "cli/verbs.h"
#include "proto/cluster/operator.pb.h"

namespace drover::cli {
namespace {

constexpr std::string_view kAutopilot = "/v1/operator/autopilot/configuration";

// As Go prints a time; scripts know it here.
std::string format_go_time(int64_t unix_ns) {
    if (unix_ns <= 0) return "";
    const auto seconds = static_cast<std::time_t>(unix_ns / kSecond);
    std::tm utc{};
    ::gmtime_r(&seconds, &utc);
    char text[64];
    std::strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S +0000 UTC", &utc);
    return text;
}

}  // namespace

int autopilot_get(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    auto reply = client->get(kAutopilot);
    if (!reply) return fail(in, "Error querying Autopilot configuration: {}", reply.error().message());
    if (wants_data(in)) return print_data(in, reply->body);
    model::AutopilotConfiguration config;
    if (auto read = model::json::decode(reply->body, config); !read)
        return fail(in, "Error querying Autopilot configuration: {}", read.error().message());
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

// What no flag names stays as it is.
int autopilot_set(Invocation& in) {
    for (const char* name : {"max-trailing-logs", "min-quorum"})
        if (in.given(name) && in.number(name) < 0) return fail(in, "-{} takes 0 or more", name);
    auto client = make_client(in);
    if (!client) return kExitError;
    model::AutopilotConfiguration config;
    if (auto got = client->get_message(kAutopilot, config); !got)
        return fail(in, "Error querying for Autopilot configuration: {}", got.error().message());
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
    if (!reply) return fail(in, "Error setting Autopilot configuration: {}", reply.error().message());
    if (reply->body != "true")
        return fail_text(in, "Configuration could not be atomically updated, please try again");
    in.io.line("Configuration updated!");
    return kExitOk;
}

int autopilot_health(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    // An unhealthy cluster is an answer too (429).
    auto reply = client->raw({"GET", client->target("/v1/operator/autopilot/health", {}), {}, ""});
    if (reply && reply->status != 200 && reply->status != 429)
        return fail(in, "Error querying Autopilot health: Unexpected response code: {} ({})", reply->status,
                    reply->body);
    cluster::OperatorHealth health;
    auto read = reply ? model::json::decode(reply->body, health) : Status(reply.error());
    if (!read) return fail(in, "Error querying Autopilot health: {}", read.error().message());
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

}  // namespace drover::cli
