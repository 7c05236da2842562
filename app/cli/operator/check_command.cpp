// SPDX-License-Identifier: Apache-2.0
// The `check` command, an agent health check for monitoring systems.
#include "base/clock.h"
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/json/json.h"

namespace drover::cli {
namespace {

constexpr int kNagiosCritical = 2;

Status check_agent_stats(const Invocation& in, api::Client& client) {
    DROVER_TRY(const auto response, client.get("/v1/agent/self").context("cannot query the agent"));
    DROVER_TRY(const auto agent, model::json::parse_value(response.body));
    const auto stat = [&](std::string_view section, std::string_view name) {
        return text_of(field(field(field(agent, "stats"), section), name));
    };
    const auto require = [&](std::string_view what, int64_t found, std::string_view flag) -> Status {
        if (found >= in.number(flag)) return {};
        return make_error(Code::Unavailable, "known {}: {}, expected at least {}", what, found,
                          in.number(flag));
    };
    if (const auto peers = parse_int(stat("raft", "num_peers"))) return require("peers", *peers, "min-peers");
    const auto heartbeat = stat("client", "last_heartbeat"), ttl = stat("client", "heartbeat_ttl");
    if (const auto age = parse_duration(heartbeat); !age || *age > parse_duration(ttl).value_or(0))
        return make_error(Code::Unavailable, "last heartbeat: {}, expected one within {}", heartbeat, ttl);
    const auto servers = stat("client", "known_servers");
    return require("servers", servers.empty() ? 0 : std::ranges::count(servers, ',') + 1, "min-servers");
}

int check_agent(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kNagiosCritical;
    const auto healthy = check_agent_stats(in, *client);
    if (!healthy) in.io.line(healthy.error().message());  // Nagios reads stdout
    return healthy ? kExitOk : kNagiosCritical;
}

}  // namespace

std::vector<Command> check_commands() {
    return {
        {.name = "check",
         .synopsis = "Checks an agent's health for a monitoring system",
         .usage = "[options]",
         .description =
             "Exits with 0 if the agent is healthy, and otherwise with 2, which Nagios treats as critical. "
             "A client is unhealthy if its heartbeat is overdue.",
         .flags = {{"min-peers", kInt, "The number of other voters that a server must know.", "0"},
                   {"min-servers", kInt, "The number of servers that a client must know.", "1"}},
         .run = check_agent}};
}

}  // namespace drover::cli
