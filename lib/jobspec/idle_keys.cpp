// SPDX-License-Identifier: Apache-2.0
// Which keys of the agent's configuration do something. The one list of them; docs/operating/agent.md shows the same,
// and a test compares the two. What is not here is accepted so that Nomad's files can be used, and named at the start.
#include <google/protobuf/util/message_differencer.h>

#include "jobspec/agent_config.h"
#include "jobspec/client_options.h"
#include "proto/agent/config.pb.h"

namespace drover::jobspec {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// A block stands for all that is in it.
constexpr std::string_view kWorking[] = {
    "region",
    "datacenter",
    "name",
    "data_dir",
    "plugin_dir",
    "log_level",
    "log_json",
    "log_file",
    "log_rotate_bytes",
    "log_rotate_duration",
    "log_rotate_max_files",
    "leave_on_interrupt",
    "leave_on_terminate",
    "disable_update_check",
    "disable_anonymous_signature",
    "http_allowed_hosts",
    "http_api_response_headers",
    "bind_addr",
    "ports",
    "addresses",
    "advertise",
    "ui.enabled",
    "ui.show_cli_hints",
    "ui.content_security_policy",
    "keyring",
    "plugin",
    "consul.name",
    "consul.address",
    "consul.token",
    "consul.auth",
    "consul.ssl",
    "consul.verify_ssl",
    "consul.ca_file",
    "consul.cert_file",
    "consul.key_file",
    "consul.timeout",
    "consul.grpc_address",
    "consul.grpc_ca_file",
    "consul.share_ssl",
    "consul.auto_advertise",
    "consul.tags",
    "consul.server_service_name",
    "consul.client_service_name",
    "consul.server_http_check_name",
    "consul.server_rpc_check_name",
    "consul.client_http_check_name",
    "consul.service_auth_method",
    "consul.service_identity.aud",
    "consul.service_identity.ttl",
    "consul.task_auth_method",
    "consul.task_identity.aud",
    "consul.task_identity.ttl",
    "vault.name",
    "vault.enabled",
    "vault.address",
    "vault.namespace",
    "vault.jwt_auth_backend_path",
    "vault.create_from_role",
    "vault.ca_file",
    "vault.ca_path",
    "vault.cert_file",
    "vault.key_file",
    "vault.tls_server_name",
    "vault.tls_skip_verify",
    "vault.default_identity.aud",
    "vault.default_identity.ttl",
    "vault.default_identity.extra_claims",
    "discovery.consul_api",
    "discovery.dns",
    "discovery.namespaces",
    "autopilot.cleanup_dead_servers",
    "autopilot.last_contact_threshold",
    "autopilot.max_trailing_logs",
    "autopilot.min_quorum",
    "autopilot.server_stabilization_time",
    "acl.enabled",
    "acl.replication_token",
    "acl.token_min_expiration_ttl",
    "acl.token_max_expiration_ttl",
    "audit",
    "limits",
    "tls.http",
    "tls.rpc",
    "tls.ca_file",
    "tls.cert_file",
    "tls.key_file",
    "tls.verify_server_hostname",
    "tls.rpc_upgrade_mode",
    "tls.verify_https_client",
    "tls.tls_min_version",
    "tls.tls_cipher_suites",
    "telemetry.prometheus_metrics",
    "telemetry.publish_allocation_metrics",
    "telemetry.publish_node_metrics",
    "telemetry.otlp_endpoint",
    "server.enabled",
    "server.authoritative_region",
    "server.bootstrap_expect",
    "server.client_introduction",
    "server.data_dir",
    "server.encrypt",
    "server.server_join",
    "server.start_join",
    "server.retry_join",
    "server.retry_interval",
    "server.retry_max",
    "server.rejoin_after_leave",
    "server.search.fuzzy_enabled",
    "server.search.limit_results",
    "server.search.min_term_length",
    "server.num_schedulers",
    "server.heartbeat_grace",
    "server.min_heartbeat_ttl",
    "server.max_heartbeats_per_second",
    "server.failover_heartbeat_ttl",
    "server.acl_token_gc_threshold",
    "server.node_gc_threshold",
    "server.job_gc_interval",
    "server.job_gc_threshold",
    "server.eval_gc_threshold",
    "server.batch_eval_gc_threshold",
    "server.deployment_gc_threshold",
    "server.oidc_issuer",
    "server.root_key_gc_interval",
    "server.root_key_gc_threshold",
    "server.root_key_rotation_threshold",
    "server.default_scheduler_config.scheduler_algorithm",
    "server.default_scheduler_config.memory_oversubscription_enabled",
    "server.default_scheduler_config.reject_job_registration",
    "server.default_scheduler_config.pause_eval_broker",
    "server.event_buffer_size",
    "server.log",
    "server.backup",
    "server.plan_rejection_tracker",
    "server.job_default_priority",
    "server.job_max_priority",
    "server.job_max_count",
    "server.job_max_source_size",
    "server.job_tracked_versions",
    "client.enabled",
    "client.servers",
    "client.server_join.start_join",
    "client.server_join.retry_join",
    "client.state_dir",
    "client.alloc_dir",
    "client.alloc_mounts_dir",
    "client.artifact.http_read_timeout",
    "client.artifact.http_max_size",
    "client.artifact.git_timeout",
    "client.artifact.s3_timeout",
    "client.artifact.decompression_size_limit",
    "client.artifact.decompression_file_count_limit",
    "client.artifact.set_environment_variables",
    "client.template.function_denylist",
    "client.template.function_blacklist",
    "client.template.disable_file_sandbox",
    "client.template.wait",
    "client.template.wait_bounds",
    "client.template.max_stale",
    "client.template.consul_retry",
    "client.template.vault_retry",
    "client.template.nomad_retry",
    "client.template.vault_default_lease_duration",
    "client.node_class",
    "client.node_pool",
    "client.meta",
    "client.default_ineligible",
    "client.options",
    "client.network_interface",
    "client.network_speed",
    "client.preferred_address_family",
    "client.host_network",
    "client.bind_wildcard_default_host_network",
    "client.cpu_total_compute",
    "client.reservable_cores",
    "client.memory_total_mb",
    "client.disk_total_mb",
    "client.disk_free_mb",
    "client.reserved",
    "client.min_dynamic_port",
    "client.max_dynamic_port",
    "client.max_kill_timeout",
    "client.disable_remote_exec",
    "client.node_max_allocs",
    "client.nomad_service_discovery",
    "client.gc_interval",
    "client.gc_disk_usage_threshold",
    "client.gc_inode_usage_threshold",
    "client.gc_max_allocs",
    "client.host_volume",
    "client.host_volumes_dir",
    "client.host_volume_plugin_dir",
    "client.common_plugin_dir",
    "client.chroot_env",
    "client.cgroup_parent",
    "client.cni_path",
    "client.cni_config_dir",
    "client.bridge_network_name",
    "client.bridge_network_subnet",
    "client.bridge_network_subnet_ipv6",
    "client.bridge_network_hairpin_mode",
    "client.users",
    "client.drain_on_shutdown",
};

bool works(const std::string& path) {
    return std::find(std::begin(kWorking), std::end(kWorking), path) != std::end(kWorking);
}

bool works_in_part(const std::string& path) {
    return std::any_of(std::begin(kWorking), std::end(kWorking), [&](std::string_view key) {
        return key.starts_with(path) && key.size() > path.size() && key[path.size()] == '.';
    });
}

// `false` and nothing said are the same.
bool same(const Message& a, const Message& b, const FieldDescriptor* field) {
    google::protobuf::util::MessageDifferencer differencer;
    differencer.set_message_field_comparison(google::protobuf::util::MessageDifferencer::EQUIVALENT);
    return differencer.CompareWithFields(a, b, {field}, {field});
}

void find_idle(const Message& config, const Message& usual, const std::string& prefix,
               std::vector<std::string>& idle);

// Of a block that may stand there several times, such as `consul`.
void find_idle_in_each(const Message& config, const FieldDescriptor* field, const std::string& prefix,
                       std::vector<std::string>& idle) {
    const auto* reflection = config.GetReflection();
    const auto& none = *reflection->GetMessageFactory()->GetPrototype(field->message_type());
    for (int i = 0; i < reflection->FieldSize(config, field); ++i)
        find_idle(reflection->GetRepeatedMessage(config, field, i), none, prefix, idle);
}

void find_idle(const Message& config, const Message& usual, const std::string& prefix,
               std::vector<std::string>& idle) {
    const auto* type = config.GetDescriptor();
    for (int i = 0; i < type->field_count(); ++i) {
        const FieldDescriptor* field = type->field(i);
        const std::string path = prefix + field->name();
        if (works(path)) continue;
        if (works_in_part(path) && field->is_repeated())
            find_idle_in_each(config, field, path + ".", idle);
        else if (works_in_part(path))
            find_idle(config.GetReflection()->GetMessage(config, field),
                      usual.GetReflection()->GetMessage(usual, field), path + ".", idle);
        else if (!same(config, usual, field))
            idle.push_back(path);
    }
}

}  // namespace

std::vector<std::string> working_keys() {
    return {std::begin(kWorking), std::end(kWorking)};
}

std::vector<std::string> idle_keys(const agentconfig::AgentConfig& config, bool dev) {
    std::vector<std::string> idle;
    find_idle(config, dev ? dev_agent_config() : default_agent_config(), "", idle);
    const size_t blocks = idle.size();
    for (const auto& [option, value] : config.client().options())
        if (!is_supported_option(option)) idle.push_back("client.options." + option);
    std::sort(idle.begin() + static_cast<std::ptrdiff_t>(blocks), idle.end());
    return idle;
}

}  // namespace drover::jobspec
