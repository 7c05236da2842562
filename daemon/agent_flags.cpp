// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_flags.h"

#include <functional>
#include <optional>

#include "base/clock.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::cli {
namespace {

using agentconfig::AgentConfig;

constexpr std::string_view kIdle = "Accepted for compatibility; does nothing yet.";

// One flag: `value` is empty for switches given bare.
struct AgentFlag {
    std::string_view name;
    bool is_switch;
    std::string_view help;
    std::function<Status(AgentFlags&, AgentConfig&, const std::string& value)> set;
};

Status bad(std::string_view flag, std::string_view expected, const std::string& value) {
    return make_error(Code::InvalidArgument, "flag -{}: expected {}, found \"{}\"", flag, expected, value);
}

std::optional<bool> parse_bool(const std::string& value) {
    if (value.empty() || value == "true" || value == "1") return true;
    if (value == "false" || value == "0") return false;
    return std::nullopt;
}

using Text = std::string* (*)(AgentConfig&);
AgentFlag text(std::string_view name, std::string_view help, Text where) {
    return {name, false, help, [where](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                *where(c) = v;
                return {};
            }};
}
AgentFlag toggle(std::string_view name, std::string_view help, std::function<void(AgentConfig&, bool)> set) {
    return {name, true, help, [name, set](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                auto value = parse_bool(v);
                if (!value) return bad(name, "true or false", v);
                set(c, *value);
                return {};
            }};
}
AgentFlag number(std::string_view name, std::string_view help,
                 std::function<void(AgentConfig&, int64_t)> set) {
    return {name, false, help, [name, set](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                auto value = parse_int(v);
                if (!value) return bad(name, "a number", v);
                set(c, *value);
                return {};
            }};
}

AgentFlag duration(std::string_view name, std::string_view help,
                   std::function<void(AgentConfig&, int64_t)> set) {
    return {name, false, help, [name, set](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                auto value = parse_duration(v);
                if (!value) return bad(name, "a duration such as 30s", v);
                set(c, *value);
                return {};
            }};
}
AgentFlag list(std::string_view name, std::string_view help,
               std::function<void(AgentConfig&, std::string)> add) {
    return {name, false, help, [add](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                add(c, v);
                return {};
            }};
}

const std::vector<AgentFlag>& rows() {
    static const std::vector<AgentFlag> table = {
        {"config", false,
         "A configuration file, or a directory of *.hcl and *.json; may be given several times.",
         [](AgentFlags& f, AgentConfig&, const std::string& v) -> Status {
             f.config_paths.push_back(v);
             return {};
         }},
        {"dev", true, "Server and client in one process, on the loopback, keeping nothing.",
         [](AgentFlags& f, AgentConfig&, const std::string& v) -> Status {
             auto value = parse_bool(v);
             if (!value) return bad("dev", "true or false", v);
             f.dev = *value;
             return {};
         }},
        toggle("server", "Run a server.", [](AgentConfig& c, bool v) { c.mutable_server()->set_enabled(v); }),
        toggle("client", "Run a client.", [](AgentConfig& c, bool v) { c.mutable_client()->set_enabled(v); }),
        number("bootstrap-expect", "Number of servers that form a new cluster; 0 joins an existing one.",
               [](AgentConfig& c, int64_t v) { c.mutable_server()->set_bootstrap_expect(v); }),
        text("data-dir", "Where the agent keeps its state (absolute).",
             [](AgentConfig& c) { return c.mutable_data_dir(); }),
        text("bind", "Address to listen on.", [](AgentConfig& c) { return c.mutable_bind_addr(); }),
        text("region", "Region of the agent.", [](AgentConfig& c) { return c.mutable_region(); }),
        text("dc", "Datacenter of the agent.", [](AgentConfig& c) { return c.mutable_datacenter(); }),
        text("node", "Name of the agent; the host's name otherwise.",
             [](AgentConfig& c) { return c.mutable_name(); }),
        text("node-class", "Class of the node, for constraints.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_node_class(); }),
        text("node-pool", "Pool of the node.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_node_pool(); }),
        {"client-intro-token", false,
         "A token from 'node intro create'. NOMAD_CLIENT_INTRO_TOKEN overrides it; without either, the "
         "client reads intro_token.jwt in its state directory.",
         [](AgentFlags& f, AgentConfig&, const std::string& v) -> Status {
             f.intro_token = v;
             return {};
         }},
        {"servers", false, "Servers of the client, host:port; a comma list, or given several times.",
         [](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
             for (const std::string& server : split(v, ','))
                 if (!server.empty()) c.mutable_client()->add_servers(server);
             return {};
         }},
        {"meta", false, "Metadata of the node, key=value; may be given several times.",
         [](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
             size_t at = v.find('=');
             if (at == std::string::npos || at == 0) return bad("meta", "key=value", v);
             (*c.mutable_client()->mutable_meta())[v.substr(0, at)] = v.substr(at + 1);
             return {};
         }},
        text("network-interface", "Interface whose address tasks get.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_network_interface(); }),
        number("network-speed", "Speed of the interface in Mbit/s.",
               [](AgentConfig& c, int64_t v) { c.mutable_client()->set_network_speed(v); }),
        text("state-dir", "Where the client keeps its state; otherwise in the data directory.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_state_dir(); }),
        text("alloc-dir", "Where allocations live.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_alloc_dir(); }),
        text("alloc-mounts-dir", "Where tasks of drivers with unveiled paths find theirs.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_alloc_mounts_dir(); }),
        text("host-volumes-dir", "Where 'volume create' makes volumes.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_host_volumes_dir(); }),
        text("host-volume-plugin-dir", "Where the plugins for host volumes are.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_host_volume_plugin_dir(); }),
        text("preferred-address-family", "ipv4 or ipv6: of the address that tasks get.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_preferred_address_family(); }),
        text("plugin-dir", "Where third-party plugins are.",
             [](AgentConfig& c) { return c.mutable_plugin_dir(); }),
        text("encrypt", "Key of the servers' gossip, base64 (`operator gossip keyring generate`).",
             [](AgentConfig& c) { return c.mutable_server()->mutable_encrypt(); }),
        list("join", "A server to join at the start, host:port; may be given several times.",
             [](AgentConfig& c, std::string v) {
                 c.mutable_server()->mutable_server_join()->add_start_join(std::move(v));
             }),
        list("retry-join", "The same, tried until a server answers.",
             [](AgentConfig& c, std::string v) {
                 c.mutable_server()->mutable_server_join()->add_retry_join(std::move(v));
             }),
        number(
            "retry-max", "How often; 0: without end. After the last attempt the agent ends.",
            [](AgentConfig& c, int64_t v) { c.mutable_server()->mutable_server_join()->set_retry_max(v); }),
        duration("retry-interval", "How long to wait in between.",
                 [](AgentConfig& c, int64_t v) {
                     c.mutable_server()->mutable_server_join()->set_retry_interval(v);
                 }),
        toggle("rejoin", "Join the servers of before also after this one has left them.",
               [](AgentConfig& c, bool v) { c.mutable_server()->set_rejoin_after_leave(v); }),
        number("raft-protocol", kIdle,
               [](AgentConfig& c, int64_t v) { c.mutable_server()->set_raft_protocol(v); }),
        text("log-level", "TRACE, DEBUG, INFO, WARN, ERROR or OFF.",
             [](AgentConfig& c) { return c.mutable_log_level(); }),
        toggle("log-json", "Log lines as JSON.", [](AgentConfig& c, bool v) { c.set_log_json(v); }),
        toggle("log-include-location", kIdle, [](AgentConfig& c, bool v) { c.set_log_include_location(v); }),
        toggle("acl-enabled", "Asks callers for tokens, and does for each what its policies allow.",
               [](AgentConfig& c, bool v) { c.mutable_acl()->set_enabled(v); }),
    };
    return table;
}

}  // namespace

Status parse_agent_flags(const std::vector<std::string>& args, AgentFlags& flags, AgentConfig& layer) {
    for (size_t i = 0; i < args.size(); ++i) {
        std::string_view arg = args[i];
        if (arg.size() < 2 || arg[0] != '-')
            return make_error(Code::InvalidArgument,
                              "unexpected argument \"{}\": drover agent takes flags only", arg);
        arg.remove_prefix(arg[1] == '-' ? 2 : 1);
        size_t equals = arg.find('=');
        std::string name(arg.substr(0, equals));
        if (name == "h" || name == "help") {
            flags.help = true;
            return {};
        }
        const AgentFlag* row = nullptr;
        std::vector<std::string> known;
        for (const AgentFlag& candidate : rows()) {
            known.emplace_back(candidate.name);
            if (candidate.name == name) row = &candidate;
        }
        if (!row) {
            auto near = closest(name, known);
            return make_error(Code::InvalidArgument, "flag provided but not defined: -{}{}", name,
                              near ? fmt::format(". Did you mean -{}?", *near) : "");
        }
        std::string value;
        if (equals != std::string_view::npos) {
            value = arg.substr(equals + 1);
        } else if (!row->is_switch) {
            if (++i == args.size())
                return make_error(Code::InvalidArgument, "flag needs an argument: -{}", name);
            value = args[i];
        }
        DROVER_CHECK(row->set(flags, layer, value));
    }
    return {};
}

std::vector<std::pair<std::string, std::string>> agent_flag_help() {
    std::vector<std::pair<std::string, std::string>> help;
    for (const AgentFlag& row : rows())
        help.emplace_back(fmt::format("-{}{}", row.name, row.is_switch ? "" : "=<value>"), row.help);
    return help;
}

}  // namespace drover::cli
