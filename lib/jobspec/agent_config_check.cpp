// SPDX-License-Identifier: Apache-2.0
// What a configuration must fulfil beside its syntax, with all files merged.
#include "base/bytes.h"
#include "base/clock.h"
#include "base/ip_address.h"
#include "base/log.h"
#include "jobspec/agent_config.h"
#include "jobspec/telemetry_config.h"
#include "model/image_tasks.h"
#include "model/worker_config.h"
#include "proto/agent/config.pb.h"

namespace drover::jobspec {
namespace {

using agentconfig::AgentConfig;

// Numbers and durations that would stop the agent from working, or from ever resting.
void check_ranges(std::string& findings, const AgentConfig& c) {
    const auto number = [&](std::string_view name, int64_t found, int64_t least, int64_t most) {
        if (found < least || found > most)
            findings += fmt::format("{} is {}, expected {} to {}\n", name, found, least, most);
    };
    const auto duration = [&](std::string_view name, int64_t found, int64_t least) {
        if (found < least)
            findings += fmt::format("{} is {}, expected {} or more\n", name, format_duration(found),
                                    format_duration(least));
    };
    number("ports: http", c.ports().http(), 0, 65535);
    number("ports: rpc", c.ports().rpc(), 0, 65535);
    number("ports: serf", c.ports().serf(), 0, 65535);
    const auto& server = c.server();
    number("server: num_schedulers", server.num_schedulers(), 0, model::kWorkersMax);
    if (const auto types = model::check_enabled_schedulers(server.enabled_schedulers()); !types)
        findings += fmt::format("server: {}\n", types.error().message());
    number("server: job_max_priority", server.job_max_priority(), 1, 32766);
    number("server: job_default_priority", server.job_default_priority(), 1,
           std::max<int64_t>(1, server.job_max_priority()));
    if (server.has_memory_limit_mb())
        number("server: memory_limit_mb", server.memory_limit_mb(), 128, INT32_MAX);
    number("server: raft_multiplier", server.raft_multiplier(), 0, 10);
    number("server: job_max_count", server.job_max_count(), 0, INT32_MAX);
    number("server: job_tracked_versions", server.job_tracked_versions(), 1, INT32_MAX);
    number("server: event_buffer_size", server.event_buffer_size(), 0, INT32_MAX);
    if (server.max_heartbeats_per_second() <= 0)
        findings += fmt::format("server: max_heartbeats_per_second is {}, expected more than 0\n",
                                server.max_heartbeats_per_second());
    duration("server: min_heartbeat_ttl", server.min_heartbeat_ttl(), 10 * kMillisecond);
    duration("server: heartbeat_grace", server.heartbeat_grace(), 0);
    duration("server: failover_heartbeat_ttl", server.failover_heartbeat_ttl(), 0);
    duration("server: job_gc_interval", server.job_gc_interval(), 10 * kMillisecond);
    duration("server: job_gc_threshold", server.job_gc_threshold(), 0);
    duration("server: eval_gc_threshold", server.eval_gc_threshold(), 0);
    duration("server: batch_eval_gc_threshold", server.batch_eval_gc_threshold(), 0);
    duration("server: deployment_gc_threshold", server.deployment_gc_threshold(), 0);
    duration("server: node_gc_threshold", server.node_gc_threshold(), 0);
    const auto& introduction = server.client_introduction();
    if (const auto& level = introduction.enforcement();
        level != "none" && level != "warn" && level != "strict")
        findings += fmt::format(
            "server: client_introduction: enforcement is {:?}, expected none, warn or strict\n", level);
    duration("server: client_introduction: default_identity_ttl", introduction.default_identity_ttl(),
             kSecond);
    duration("server: client_introduction: max_identity_ttl", introduction.max_identity_ttl(), kSecond);
    if (server.backup().has_interval())
        duration("server: backup: interval", server.backup().interval(), kSecond);
    if (server.backup().has_retain()) number("server: backup: retain", server.backup().retain(), 1, 10'000);
    number("autopilot: min_quorum", c.autopilot().min_quorum(), 0, INT32_MAX);
    number("autopilot: max_trailing_logs", c.autopilot().max_trailing_logs(), 0, INT64_MAX);
    duration("autopilot: last_contact_threshold", c.autopilot().last_contact_threshold(), kMillisecond);
    duration("autopilot: server_stabilization_time", c.autopilot().server_stabilization_time(), 0);
    duration("client: gc_interval", c.client().gc_interval(), 10 * kMillisecond);
    duration("client: max_kill_timeout", c.client().max_kill_timeout(), 0);
    duration("client: urgent_stop_timeout", c.client().urgent_stop_timeout(), 0);
    number("client: gc_max_allocs", c.client().gc_max_allocs(), 0, INT32_MAX);
    duration("client: gc_batch_logs_max_age", c.client().gc_batch_logs_max_age(), 0);
    number("client: gc_batch_logs_max_mb", c.client().gc_batch_logs_max_mb(), 0, INT32_MAX);
    const auto& artifact = c.client().artifact();
    for (const auto& [name, size] : {std::pair{"http_max_size", artifact.http_max_size()},
                                     {"decompression_size_limit", artifact.decompression_size_limit()}})
        if (!size.empty() && !parse_bytes(size))
            findings +=
                fmt::format("client: artifact: {} is \"{}\", expected a size like \"100GB\"\n", name, size);
    for (const std::string& entry : artifact.filesystem_isolation_extra_paths()) {
        const size_t path = entry.find(":/");
        const bool has_kind = entry.starts_with("d:") || entry.starts_with("f:");
        if (!has_kind || path == entry.npos || entry.find_first_not_of("rwcx", 2) != path)
            findings += fmt::format(
                "client: artifact: filesystem_isolation_extra_paths has \"{}\", expected an entry "
                "like \"d:rwc:/var/cache/git\"\n",
                entry);
    }
    const auto& order = server.default_scheduler_config().batch_queue_order();
    if (!order.empty() && order != "fair-share" && order != "fifo")
        findings +=
            fmt::format("server: batch_queue_order is {:?}, expected \"fair-share\" or \"fifo\"\n", order);
    const auto& algorithm = server.default_scheduler_config().scheduler_algorithm();
    if (!algorithm.empty() && algorithm != "binpack" && algorithm != "spread")
        findings += fmt::format("server: scheduler_algorithm is \"{}\", expected \"binpack\" or \"spread\"\n",
                                algorithm);
}

// A server's name and tags must fit into a gossip datagram.
void check_member_sizes(std::string& findings, const AgentConfig& c) {
    constexpr size_t kBytesMax = 254;
    const size_t tags =
        c.datacenter().size() + c.server().redundancy_zone().size() + c.server().upgrade_version().size();
    for (const auto& [keys, bytes] :
         {std::pair("region and name", c.name().size()),
          std::pair("region, datacenter, redundancy_zone and upgrade_version", tags)})
        if (const size_t total = c.region().size() + bytes; total > kBytesMax)
            findings += fmt::format("server: {} have {} bytes together, expected at most {}\n", keys, total,
                                    kBytesMax);
}

void check_backup(std::string& findings, const AgentConfig& config) {
    const auto& backup = config.server().backup();
    if (!backup.directory().starts_with('/'))
        findings += fmt::format("server: backup: directory is \"{}\", expected an absolute path\n",
                                backup.directory());
    const bool transit = !backup.vault_transit_key().empty();
    if (transit && !backup.passphrase_file().empty())
        findings += "server: backup: set passphrase_file or vault_transit_key, not both\n";
    if (transit == backup.vault_token_file().empty())
        findings += "server: backup: set vault_transit_key and vault_token_file together\n";
    const auto has_default_address = [](const agentconfig::Vault& vault) {
        return (vault.name().empty() || vault.name() == "default") && !vault.address().empty();
    };
    if (transit && std::none_of(config.vault().begin(), config.vault().end(), has_default_address))
        findings += "server: backup: vault_transit_key needs an address in the default vault block\n";
}

void check_limits(std::string& findings, const agentconfig::Limits& limits) {
    for (auto [name, most] :
         {std::pair{"http_max_conns_per_client", limits.http_max_conns_per_client()},
          std::pair{"http_max_requests_per_client", limits.http_max_requests_per_client()},
          std::pair{"rpc_max_conns_per_client", limits.rpc_max_conns_per_client()}})
        if (most < 0 || most > INT32_MAX)
            findings += fmt::format("limits: {} is {}; expected 0 (no limit) or more\n", name, most);
    for (auto [name, text] : {std::pair{"https_handshake_timeout", limits.https_handshake_timeout()},
                              std::pair{"rpc_handshake_timeout", limits.rpc_handshake_timeout()}})
        if (const auto time = parse_duration(text); !time || *time < 0 || *time > kHour)
            findings +=
                fmt::format("limits: {} is \"{}\"; expected a duration like \"5s\", or \"0s\" for no limit\n",
                            name, text);
}

void check_audit(std::string& findings, const agentconfig::Audit& audit) {
    const auto one_of = [&](std::string_view name, const std::string& found, std::string_view first,
                            std::string_view second = "") {
        if (found.empty() || found == first || (!second.empty() && found == second)) return;
        findings += fmt::format("audit: {} is \"{}\", expected \"{}\"", name, found, first);
        findings += second.empty() ? "\n" : fmt::format(" or \"{}\"\n", second);
    };
    if (audit.sink_size() > 1)
        findings += fmt::format("audit: {} sinks are set, expected one\n", audit.sink_size());
    for (const auto& sink : audit.sink()) {
        one_of("sink: type", sink.type(), "file", "socket");
        one_of("sink: delivery_guarantee", sink.delivery_guarantee(), "enforced", "best-effort");
        one_of("sink: format", sink.format(), "json");
        if (!sink.path().starts_with('/') && (sink.has_path() || sink.type() == "socket"))
            findings += fmt::format("audit: sink: path is \"{}\", expected an absolute path\n", sink.path());
        if (sink.has_mode() && sink.mode().find_first_not_of("01234567") != std::string::npos)
            findings += fmt::format("audit: sink: mode is \"{}\", expected an octal mode like \"0600\"\n",
                                    sink.mode());
        if (std::min({sink.rotate_bytes(), sink.rotate_duration(), sink.rotate_max_files()}) < 0)
            findings +=
                "audit: sink: rotate_bytes, rotate_duration and rotate_max_files must not be negative (0 "
                "means no limit)\n";
    }
    for (const auto& filter : audit.filter()) {
        one_of("filter: type", filter.type(), "HTTPEvent");
        for (const auto& stage : filter.stages())
            if (stage.find('*') == std::string::npos)
                one_of("filter: stages", stage, "OperationReceived", "OperationComplete");
    }
}

}  // namespace

Status validate_agent_config(const AgentConfig& c, bool dev) {
    if (!c.server().enabled() && !c.client().enabled())
        return Error(Code::InvalidArgument,
                     "Neither server nor client is enabled: this agent would do nothing. Set \"enabled = "
                     "true\" in server { }, client { } or both, or start it with -dev.");
    std::string findings;
    if (!dev) {
        if (c.data_dir().empty())
            findings += "Must specify \"data_dir\" config option or \"data-dir\" CLI flag\n";
        else if (c.data_dir()[0] != '/')
            findings += fmt::format("data_dir must be an absolute path, found \"{}\"\n", c.data_dir());
    }
    for (auto [name, dir] :
         {std::pair{"plugin_dir", c.plugin_dir()}, std::pair{"client.alloc_dir", c.client().alloc_dir()},
          std::pair{"client.state_dir", c.client().state_dir()}})
        if (!dir.empty() && dir[0] != '/')
            findings += fmt::format("{} must be an absolute path, found \"{}\"\n", name, dir);
    check_ranges(findings, c);
    if (c.server().enabled()) check_member_sizes(findings, c);
    if (c.server().has_backup()) check_backup(findings, c);
    findings += telemetry_findings(c);
    if (c.server().enabled() && c.server().bootstrap_expect() < 0 && !dev)
        findings += "server: bootstrap_expect must not be negative\n";
    if (c.server().has_hold_feature_level() && c.server().hold_feature_level() < 1)
        findings += fmt::format("server: hold_feature_level is {}, expected 1 or more\n",
                                c.server().hold_feature_level());
    const auto& log = c.server().log();
    if (const auto& engine = log.engine(); !engine.empty() && engine != "raft" && engine != "etcd")
        findings += fmt::format("server: log: engine is \"{}\", expected \"raft\" or \"etcd\"\n", engine);
    else if (engine != "etcd" && log.endpoints_size() > 0)
        findings += "server: log: endpoints requires engine = \"etcd\"\n";
    // What protects a cluster must not be left out silently.
    if (c.tls().verify_https_client() && !c.tls().http())
        findings +=
            "tls: verify_https_client is true and http is false: client certificates cannot be verified "
            "without HTTPS\n";
    if (c.tls().rpc() || c.tls().rpc_upgrade_mode() || c.tls().http())
        for (auto [name, file] :
             {std::pair{"ca_file", c.tls().ca_file()}, std::pair{"cert_file", c.tls().cert_file()},
              std::pair{"key_file", c.tls().key_file()}})
            if (file.empty())
                findings +=
                    fmt::format("tls: {} is true and {} is not set (expected the path of a PEM file)\n",
                                c.tls().rpc()                ? "rpc"
                                : c.tls().rpc_upgrade_mode() ? "rpc_upgrade_mode"
                                                             : "http",
                                name);
    if (c.client().min_dynamic_port() < 1 || c.client().max_dynamic_port() > 65535 ||
        c.client().min_dynamic_port() > c.client().max_dynamic_port())
        findings += fmt::format("client: dynamic ports {} to {} are not a valid range within 1 to 65535\n",
                                c.client().min_dynamic_port(), c.client().max_dynamic_port());
    if (const int64_t mtu = c.client().bridge_network_mtu(); mtu != 0 && (mtu < 576 || mtu > 65535))
        findings += fmt::format("client: bridge_network_mtu: expected 576 to 65535, found {}\n", mtu);
    for (const auto& server : c.client().bridge_network_dns())
        if (ip_address_bytes(server).empty() || server.starts_with("127.") || server == "::1")
            findings += fmt::format(
                "client: bridge_network_dns: expected an IP address other than loopback, found {:?}\n",
                server);
    if (c.client().has_docker_driver() && !model::takes_docker_config(c.client().docker_driver()))
        findings += fmt::format("client: docker_driver: expected \"docker\" or \"oci\", found {:?}\n",
                                c.client().docker_driver());
    for (const auto& volume : c.client().host_volume())
        if (volume.path().empty() || volume.path()[0] != '/')
            findings += fmt::format("client: host_volume \"{}\" needs an absolute path, found \"{}\"\n", volume.name(),
                                    volume.path());
    for (char ch : c.client().node_pool())
        if (!(std::isalnum(static_cast<unsigned char>(ch)) || ch == '-' || ch == '_')) {
            findings +=
                fmt::format("client: node_pool \"{}\" may only contain letters, digits, '-' and '_'\n",
                            c.client().node_pool());
            break;
        }
    if (c.client().node_pool() == "all")
        findings +=
            "client: node_pool \"all\" is reserved for jobs that run in every pool; choose another name\n";
    if (c.client().users().dynamic_user_min() > c.client().users().dynamic_user_max())
        findings += fmt::format("client: users: dynamic_user_min {} is above dynamic_user_max {}\n",
                                c.client().users().dynamic_user_min(), c.client().users().dynamic_user_max());
    check_limits(findings, c.limits());
    check_audit(findings, c.audit());
    log::Level level;
    if (!log::parse_level(c.log_level(), &level))
        findings +=
            fmt::format("log_level \"{}\": expected TRACE, DEBUG, INFO, WARN, ERROR or OFF\n", c.log_level());
    if (findings.empty()) return {};
    findings.pop_back();
    return Error(Code::InvalidArgument, findings);
}

}  // namespace drover::jobspec
