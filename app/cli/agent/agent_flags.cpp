// SPDX-License-Identifier: Apache-2.0
#include "cli/agent/agent_flags.h"

#include <functional>
#include <optional>

#include "base/clock.h"
#include "base/strings.h"
#include "cli/agent/agent_main.h"
#include "cli/framework/verb_flags.h"
#include "daemon/integration_flags.h"
#include "proto/agent/config.pb.h"

namespace drover::cli {
namespace {

using agentconfig::AgentConfig;
using daemon::AgentFlags;

// One flag: `value` is empty for switches given bare.
struct AgentFlag {
    std::string_view name;
    FlagKind kind;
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
    return {name, kText, help, [where](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                *where(c) = v;
                return {};
            }};
}
AgentFlag toggle(std::string_view name, std::string_view help, std::function<void(AgentConfig&, bool)> set) {
    return {name, kBool, help, [name, set](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                auto value = parse_bool(v);
                if (!value) return bad(name, "true or false", v);
                set(c, *value);
                return {};
            }};
}
AgentFlag number(std::string_view name, std::string_view help,
                 std::function<void(AgentConfig&, int64_t)> set) {
    return {name, kInt, help, [name, set](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                auto value = parse_int(v);
                if (!value) return bad(name, "a number", v);
                set(c, *value);
                return {};
            }};
}

AgentFlag duration(std::string_view name, std::string_view help,
                   std::function<void(AgentConfig&, int64_t)> set) {
    return {name, kDuration, help, [name, set](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                auto value = parse_duration(v);
                if (!value) return bad(name, "a duration such as 30s", v);
                set(c, *value);
                return {};
            }};
}
AgentFlag list(std::string_view name, std::string_view help,
               std::function<void(AgentConfig&, std::string)> add) {
    return {name, kList, help, [add](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                add(c, v);
                return {};
            }};
}

AgentFlag mode(std::string_view name, std::string_view help, bool AgentFlags::*member) {
    return {name, kBool, help, [name, member](AgentFlags& f, AgentConfig&, const std::string& v) -> Status {
                auto value = parse_bool(v);
                if (!value) return bad(name, "true or false", v);
                f.*member = *value;
                return {};
            }};
}

AgentFlag integration_row(const daemon::IntegrationFlag& flag) {
    using google::protobuf::FieldDescriptor;
    if (flag.key->type() == FieldDescriptor::TYPE_BOOL)
        return toggle(flag.name, flag.help, [&flag](AgentConfig& c, bool v) {
            flag.block(c)->GetReflection()->SetBool(flag.block(c), flag.key, v);
        });
    if (flag.key->type() == FieldDescriptor::TYPE_INT64)
        return number(flag.name, flag.help, [&flag](AgentConfig& c, int64_t v) {
            flag.block(c)->GetReflection()->SetInt64(flag.block(c), flag.key, v);
        });
    return {flag.name, kText, flag.help,
            [&flag](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
                flag.block(c)->GetReflection()->SetString(flag.block(c), flag.key, v);
                return {};
            }};
}

std::vector<AgentFlag> make_rows() {
    std::vector<AgentFlag> table = {
        {"config", kList, "A configuration file, or a directory of *.hcl and *.json files.",
         [](AgentFlags& f, AgentConfig&, const std::string& v) -> Status {
             f.config_paths.push_back(v);
             return {};
         }},
        mode("dev", "Run a server and a client on the loopback interface, with temporary state.",
             &AgentFlags::dev),
        mode("dev-connect", "Like -dev, with the local Consul, and task ports on the default interface.",
             &AgentFlags::dev_connect),
        mode("dev-consul", "Like -dev, with the local Consul and workload identities for it.",
             &AgentFlags::dev_consul),
        mode("dev-vault", "Like -dev, with the Vault at http://localhost:8200.", &AgentFlags::dev_vault),
        toggle("server", "Run a server.", [](AgentConfig& c, bool v) { c.mutable_server()->set_enabled(v); }),
        toggle("client", "Run a client.", [](AgentConfig& c, bool v) { c.mutable_client()->set_enabled(v); }),
        number("bootstrap-expect",
               "The number of servers that form a new cluster; 0 joins an existing one. Default: 0 with join "
               "addresses, otherwise 1.",
               [](AgentConfig& c, int64_t v) { c.mutable_server()->set_bootstrap_expect(v); }),
        text("data-dir", "The absolute path of the agent's data directory.",
             [](AgentConfig& c) { return c.mutable_data_dir(); }),
        text("bind", "The address to listen on. Default: 0.0.0.0, or 127.0.0.1 with -dev.",
             [](AgentConfig& c) { return c.mutable_bind_addr(); }),
        text("region", "The agent's region. Default: global.",
             [](AgentConfig& c) { return c.mutable_region(); }),
        text("dc", "The agent's datacenter. Default: dc1.",
             [](AgentConfig& c) { return c.mutable_datacenter(); }),
        text("node", "The agent's name. Default: the host name.",
             [](AgentConfig& c) { return c.mutable_name(); }),
        text("node-class", "The node's class, for use in constraints.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_node_class(); }),
        text("node-pool", "The node's pool. Default: default.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_node_pool(); }),
        mode("stop-tasks",
             "Stop the tasks that a stopped agent left running, as 'node shutdown' does, and exit.",
             &AgentFlags::stop_tasks),
        {"client-intro-token", kText,
         "A token from 'node intro create'. NOMAD_CLIENT_INTRO_TOKEN overrides it; without either, the "
         "client reads intro_token.jwt in its state directory.",
         [](AgentFlags& f, AgentConfig&, const std::string& v) -> Status {
             f.intro_token = v;
             return {};
         }},
        {"servers", kList, "The servers that the client connects to, as comma-separated host:port pairs.",
         [](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
             for (const std::string& server : split(v, ','))
                 if (!server.empty()) c.mutable_client()->add_servers(server);
             return {};
         }},
        {"meta", kMap, "Metadata for the node.",
         [](AgentFlags&, AgentConfig& c, const std::string& v) -> Status {
             size_t at = v.find('=');
             if (at == std::string::npos || at == 0) return bad("meta", "key=value", v);
             (*c.mutable_client()->mutable_meta())[v.substr(0, at)] = v.substr(at + 1);
             return {};
         }},
        text("network-interface", "The interface for task addresses. Default: that of the default route.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_network_interface(); }),
        number("network-speed", "The interface's speed in Mbit/s. Default: detected.",
               [](AgentConfig& c, int64_t v) { c.mutable_client()->set_network_speed(v); }),
        text("state-dir", "The client's state directory. Default: DATA_DIR/client.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_state_dir(); }),
        text("alloc-dir", "The parent of all allocation directories. Default: DATA_DIR/alloc.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_alloc_dir(); }),
        text("alloc-mounts-dir",
             "The mount root for drivers that use unveil isolation. Default: DATA_DIR/alloc_mounts.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_alloc_mounts_dir(); }),
        text("host-volumes-dir", "The directory for dynamic host volumes. Default: DATA_DIR/host_volumes.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_host_volumes_dir(); }),
        text("host-volume-plugin-dir",
             "The directory with host volume plugins. Default: DATA_DIR/host_volume_plugins.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_host_volume_plugin_dir(); }),
        text("preferred-address-family", "The preferred family for task addresses: ipv4 or ipv6.",
             [](AgentConfig& c) { return c.mutable_client()->mutable_preferred_address_family(); }),
        text("plugin-dir", "The directory with third-party plugins. Default: DATA_DIR/plugins.",
             [](AgentConfig& c) { return c.mutable_plugin_dir(); }),
        text("encrypt", "The gossip encryption key, from 'operator gossip keyring generate'.",
             [](AgentConfig& c) { return c.mutable_server()->mutable_encrypt(); }),
        list("join", "Another server that this server joins at startup, as host:port.",
             [](AgentConfig& c, std::string v) {
                 c.mutable_server()->mutable_server_join()->add_start_join(std::move(v));
             }),
        list("retry-join", "Like -join, but retries until a server responds.",
             [](AgentConfig& c, std::string v) {
                 c.mutable_server()->mutable_server_join()->add_retry_join(std::move(v));
             }),
        number(
            "retry-max", "Exit after this many failed join attempts; 0 means no limit. Default: 0.",
            [](AgentConfig& c, int64_t v) { c.mutable_server()->mutable_server_join()->set_retry_max(v); }),
        duration("retry-interval", "The time between join attempts. Default: 30s.",
                 [](AgentConfig& c, int64_t v) {
                     c.mutable_server()->mutable_server_join()->set_retry_interval(v);
                 }),
        toggle("rejoin", "Rejoin the previously known servers even after leaving the cluster.",
               [](AgentConfig& c, bool v) { c.mutable_server()->set_rejoin_after_leave(v); }),
        number("raft-protocol", kIgnoredFlagHelp,
               [](AgentConfig& c, int64_t v) { c.mutable_server()->set_raft_protocol(v); }),
        text("log-level",
             "The log level: TRACE, DEBUG, INFO, WARN, ERROR or OFF. Default: INFO, or DEBUG with -dev.",
             [](AgentConfig& c) { return c.mutable_log_level(); }),
        toggle("log-json", "Write the log as JSON lines.", [](AgentConfig& c, bool v) { c.set_log_json(v); }),
        toggle("log-include-location", "Add the source file and line to each log line.",
               [](AgentConfig& c, bool v) { c.set_log_include_location(v); }),
        toggle("acl-enabled", "Enable ACLs, so that requests are authorized by their token.",
               [](AgentConfig& c, bool v) { c.mutable_acl()->set_enabled(v); }),
        text("acl-replication-token", "The token with which to replicate from the authoritative region.",
             [](AgentConfig& c) { return c.mutable_acl()->mutable_replication_token(); }),
    };
    for (const auto& flag : daemon::integration_flags()) table.push_back(integration_row(flag));
    return table;
}

const std::vector<AgentFlag>& rows() {
    static const auto table = make_rows();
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
        } else if (row->kind != kBool) {
            if (++i == args.size())
                return make_error(Code::InvalidArgument, "flag needs an argument: -{}", name);
            value = args[i];
        }
        DROVER_CHECK(row->set(flags, layer, value));
    }
    flags.dev = flags.dev || flags.dev_connect || flags.dev_consul || flags.dev_vault;
    return {};
}

Command agent_command() {
    std::vector<Flag> flags;
    for (const AgentFlag& row : rows()) flags.push_back({row.name, row.kind, row.help});
    return {.name = "agent",
            .synopsis = "Runs a server, a client, or both",
            .usage = "[options]",
            .description =
                "The agent runs until it is interrupted. Tasks and plugins keep running when it stops, and "
                "the next agent recovers them. With -dev, it stops its tasks on exit.\n\nSeveral servers "
                "form a cluster with -bootstrap-expect and -retry-join; clients connect to it with -servers. "
                "Flags override configuration files, and later files override earlier ones.",
            .general = General::None,
            .flags = std::move(flags),
            .run_raw = run_agent,
            .common = true};
}

}  // namespace drover::cli
