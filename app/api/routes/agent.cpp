// SPDX-License-Identifier: Apache-2.0
// /v1/agent/*: what this very process says about itself.
#include "api/routes/agent_diagnostics.h"
#include "api/routes/metrics.h"
#include "api/routes/schedulers.h"
#include "api/server/context.h"
#include "api/server/router.h"
#include "base/clock.h"
#include "base/strings.h"
#include "ports/members_port.h"
#include "ports/node_port.h"

namespace drover::api {
namespace {

using Sections = std::map<std::string, std::map<std::string, std::string>>;

std::string sections_json(const Sections& sections) {
    std::string json = "{";
    for (const auto& [section, values] : sections) {
        if (json.size() > 1) json += ',';
        model::json::append_quoted(json, section);
        json += ":{";
        bool first = true;
        for (const auto& [key, value] : values) {
            if (!std::exchange(first, false)) json += ',';
            model::json::append_quoted(json, key);
            json += ':';
            model::json::append_quoted(json, value);
        }
        json += '}';
    }
    return json + "}";
}

std::string self_json(const HttpOptions& options, Sections sections, const std::string& member) {
    if (options.node)
        for (auto& [name, values] : options.node->stats()) sections[name].insert(values.begin(), values.end());
    if (options.agent.stats)
        for (auto& [name, values] : options.agent.stats()) sections[name].insert(values.begin(), values.end());
    return fmt::format("{{\"config\":{},\"member\":{},\"stats\":{}}}",
                       options.agent.config_json ? options.agent.config_json() : "{}", member,
                       sections_json(sections));
}

// Only a server in this process is part of what this agent is; another one would answer for itself.
void self(const ExchangePtr& exchange) {
    const auto& options = exchange->services.options;
    if (!options.server)
        return exchange->run_blocking(
            [exchange, &options] { exchange->reply_json(self_json(options, {}, "{}")); });
    ask<model::ServerMembers>(
        exchange, "Cluster.Members", about_region(exchange),
        [](const ExchangePtr& with_members, auto& members) {
            std::string member = members.members().empty() ? "{}" : model::json::encode(members.members(0));
            ask<cluster::StatsResponse>(
                with_members, "Cluster.Stats", about_region(with_members),
                [member](const ExchangePtr& on, auto& stats) {
                    Sections sections;
                    for (const auto& [name, section] : stats.sections())
                        sections[name].insert(section.values().begin(), section.values().end());
                    on->run_blocking([on, member, sections] {
                        on->reply_json(self_json(on->services.options, sections, member));
                    });
                });
        });
}

void members(const ExchangePtr& exchange) {
    ask<model::ServerMembers>(exchange, "Cluster.Members", about_region(exchange), answer_json);
}

void health(const ExchangePtr& exchange) {
    auto type = exchange->request.param_or("type", "");
    if (!type.empty() && type != "client" && type != "server")
        return exchange->fail(400,
                              fmt::format("invalid type \"{}\": expected \"client\" or \"server\"", type));
    model::AgentHealthResponse response;
    if (exchange->services.options.agent.health) exchange->services.options.agent.health(response);
    bool ok = true;
    std::string json = "{";
    auto part = [&](std::string_view name, bool present, const model::AgentHealth& state) {
        if ((!type.empty() && type != name) || (!present && type != name)) return;
        if (json.size() > 1) json += ',';
        json += fmt::format("\"{}\":", name);
        model::AgentHealth absent;
        absent.set_message(fmt::format("{} not enabled", name));
        json += model::json::encode(present ? state : absent);
        ok = ok && present && state.ok();
    };
    part("client", response.has_client(), response.client());
    part("server", response.has_server(), response.server());
    json += "}";
    if (!ok) return exchange->fail(500, json);
    exchange->reply_json(std::move(json));
}

void servers(const ExchangePtr& exchange) {
    const auto& options = exchange->services.options;
    if (!options.node || !options.agent.servers)
        return exchange->fail(501, "client mode is not enabled on this agent");
    std::string json = "[";
    for (const auto& address : options.agent.servers()) {
        if (json.size() > 1) json += ',';
        model::json::append_quoted(json, address);
    }
    exchange->reply_json(json + "]");
}

void set_servers(const ExchangePtr& exchange) {
    const auto& options = exchange->services.options;
    if (!options.node || !options.agent.set_servers)
        return exchange->fail(501, "client mode is not enabled on this agent");
    const auto addresses = exchange->request.params("address");
    if (addresses.empty()) return exchange->fail(400, "missing server address");
    exchange->run_blocking([exchange, &options, addresses] {
        const auto set = options.agent.set_servers(addresses);
        if (set) return exchange->reply_empty();
        exchange->fail(400, set.error());
    });
}

void run_hook(const ExchangePtr& exchange, const std::function<Status()>& hook) {
    if (!hook) return exchange->fail(501, "this agent does not support the operation");
    exchange->run_blocking([exchange, &hook] {
        if (auto status = hook(); !status) return exchange->fail(500, status.error());
        exchange->reply_empty();
    });
}

void reload(const ExchangePtr& exchange) {
    run_hook(exchange, exchange->services.options.agent.reload);
}
void shut_down_node(const ExchangePtr& exchange) {
    run_hook(exchange, exchange->services.options.agent.shut_down_node);
}

ports::MembersPort* members_port(const ExchangePtr& exchange) {
    auto* members = exchange->services.options.members;
    if (!members)
        exchange->fail(501,
                       "this agent is not a server, or its gossip port was already in use: send the request "
                       "to a server");
    return members;
}

void join_servers(const ExchangePtr& exchange) {
    auto* members = members_port(exchange);
    if (!members) return;
    const auto addresses = exchange->request.params("address");
    if (addresses.empty()) return exchange->fail(400, "missing address to join");
    exchange->run_blocking([exchange, members, addresses] {
        const auto joined = members->join(addresses);
        std::string json = fmt::format("{{\"num_joined\":{},\"error\":", joined.value_or(0));
        model::json::append_quoted(json, joined ? "" : joined.error().message());
        exchange->reply_json(json + ",\"warning\":\"\"}");
    });
}

void force_leave_server(const ExchangePtr& exchange) {
    auto* members = members_port(exchange);
    if (!members) return;
    const auto name = exchange->request.param_or("node", "");
    if (name.empty()) return exchange->fail(400, "missing node to force leave");
    const bool prune = exchange->request.param_or("prune", "false") != "false";  // `?prune` is enough
    exchange->run_blocking([exchange, members, name, prune] {
        if (auto done = members->force_leave(name, prune); !done) return exchange->fail(done.error());
        exchange->reply_empty();
    });
}

void gossip_keys(const ExchangePtr& exchange) {
    auto* members = members_port(exchange);
    if (!members) return;
    const auto& action = exchange->args[0];
    std::string key;
    if (action != "list") {
        const auto body = model::json::parse_value(exchange->request.body);
        const auto& fields = body ? body->map_value().fields() : model::MapValue::default_instance().fields();
        if (const auto found = fields.find("Key"); found != fields.end()) key = found->second.string_value();
        if (key.empty())
            return exchange->fail(400, "the body has no \"Key\": expected 16, 24 or 32 bytes in base64");
    }
    exchange->run_blocking([exchange, members, action, key] {
        const auto done = members->keyring(action, key);
        if (!done) return exchange->fail(500, done.error());
        std::string json;
        for (const auto& [one, servers] : done->keys) {
            if (!json.empty()) json += ',';
            model::json::append_quoted(json, one);
            json += fmt::format(":{}", servers);
        }
        exchange->reply_json(
            fmt::format("{{\"Keys\":{{{}}},\"Messages\":{{}},\"NumNodes\":{}}}", json, done->servers));
    });
}

void no_profiler(const ExchangePtr& exchange) {
    exchange->fail(
        501, "drover is not a Go program and has no pprof profiles: use perf, or `drover operator debug`");
}

constexpr Route kAgentRoutes[] = {
    {"GET", "/v1/agent/self", self, "agent:read"},
    {"GET", "/v1/agent/schedulers", list_schedulers, "agent:read"},
    {"GET", "/v1/agent/schedulers/config", get_schedulers_config, "agent:read"},
    {"PUT", "/v1/agent/schedulers/config", set_schedulers_config, "agent:write"},
    {"GET", "/v1/agent/members", members, "node:read"},
    {"PUT", "/v1/agent/join", join_servers, "agent:write"},
    {"PUT", "/v1/agent/force-leave", force_leave_server, "agent:write"},
    {"*", "/v1/agent/keyring/*", gossip_keys, "agent:write"},
    {"GET", "/v1/agent/health", health},
    {"GET", "/v1/agent/servers", servers, "agent:read"},
    {"PUT", "/v1/agent/servers", set_servers, "agent:write"},
    {"PUT", "/v1/agent/shutdown", shut_down_node, "agent:write"},
    {"PUT", "/v1/agent/reload", reload, "agent:write"},
    {"GET", "/v1/agent/monitor", monitor_agent, "agent:read"},
    {"GET", "/v1/agent/monitor/export", export_agent_log, "agent:read"},
    {"GET", "/v1/metrics", metrics},
    {"GET", "/v1/agent/host", describe_agent_host, "agent:read"},
    {"*", "/v1/agent/pprof/**", no_profiler},
    {"*", "/debug/pprof/**", no_profiler},
};

}  // namespace

std::span<const Route> agent_routes() {
    return kAgentRoutes;
}

}  // namespace drover::api
