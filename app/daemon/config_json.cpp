// SPDX-License-Identifier: Apache-2.0
#include "daemon/config_json.h"

#include <nlohmann/json.hpp>

#include "base/clock.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::daemon {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

constexpr const char* kRedactedValue = "<redacted>";

// The keys whose JSON name is not the key in PascalCase.
constexpr std::pair<std::string_view, std::string_view> kIrregularNames[] = {
    {"AgentConfig.advertise", "AdvertiseAddrs"},
    {"AgentConfig.consul", "Consuls"},
    {"AgentConfig.keyring", "KEKProviders"},
    {"AgentConfig.leave_on_interrupt", "LeaveOnInt"},
    {"AgentConfig.leave_on_terminate", "LeaveOnTerm"},
    {"AgentConfig.name", "NodeName"},
    {"AgentConfig.plugin", "Plugins"},
    {"AgentConfig.tls", "TLSConfig"},
    {"AgentConfig.vault", "Vaults"},
    {"Audit.filter", "Filters"},
    {"Audit.sink", "Sinks"},
    {"Client.bridge_network_subnet_ipv6", "BridgeNetworkSubnetIPv6"},
    {"Client.cpu_total_compute", "CpuCompute"},
    {"Client.drain_on_shutdown", "Drain"},
    {"Client.fingerprint", "Fingerprinters"},
    {"Client.host_network", "HostNetworks"},
    {"Client.host_volume", "HostVolumes"},
    {"Client.memory_total_mb", "MemoryMB"},
    {"Client.template", "TemplateConfig"},
    {"Consul.address", "Addr"},
    {"Consul.grpc_address", "GRPCAddr"},
    {"Consul.service_auth_method", "ServiceIdentityAuthMethod"},
    {"Consul.ssl", "EnableSSL"},
    {"Consul.task_auth_method", "TaskIdentityAuthMethod"},
    {"Identity.aud", "Audience"},
    {"PreemptionConfig.sysbatch_scheduler_enabled", "SysBatchSchedulerEnabled"},
    {"Reserved.cpu", "CPU"},
    {"Reserved.disk", "DiskMB"},
    {"Reserved.memory", "MemoryMB"},
    {"Server.deploy_query_rate_limit", "DeploymentQueryRateLimit"},
    {"Server.retry_max", "RetryMaxAttempts"},
    {"ServerJoin.retry_max", "RetryMaxAttempts"},
    {"Telemetry.datadog_address", "DataDogAddr"},
    {"Telemetry.datadog_tags", "DataDogTags"},
    {"Telemetry.statsd_address", "StatsdAddr"},
    {"Telemetry.statsite_address", "StatsiteAddr"},
    {"Template.block_query_wait", "BlockQueryWaitTime"},
    {"Template.disable_file_sandbox", "DisableSandbox"},
    {"Tls.http", "EnableHTTP"},
    {"Tls.rpc", "EnableRPC"},
    {"UiLink.ui_url", "BaseUIURL"},
    {"Users.dynamic_user_max", "MaxDynamicUser"},
    {"Users.dynamic_user_min", "MinDynamicUser"},
    {"Vault.address", "Addr"},
    {"Vault.ca_file", "TLSCaFile"},
    {"Vault.ca_path", "TLSCaPath"},
    {"Vault.cert_file", "TLSCertFile"},
    {"Vault.connection_retry_interval", "ConnectionRetryIntv"},
    {"Vault.create_from_role", "Role"},
    {"Vault.key_file", "TLSKeyFile"},
};

bool is_listed(std::string_view word, std::string_view list) {
    return fmt::format(" {} ", list).find(fmt::format(" {} ", word)) != std::string::npos;
}

std::string json_name_of(const FieldDescriptor& field) {
    const auto key = field.containing_type()->name() + "." + field.name();
    for (const auto& [irregular, name] : kIrregularNames)
        if (irregular == key) return std::string(name);
    constexpr std::string_view kAcronyms =
        "acl api ca cidr cli cni csi dns gc gcs grpc http https id jwt mb oidc otlp rpc ssl tls ttl ui url "
        "uuid";
    std::string name;
    for (const auto& word : split(field.name(), '_'))
        name += is_listed(word, kAcronyms) ? to_upper(word) : to_upper(word.substr(0, 1)) + word.substr(1);
    return name;
}

// Whether Nomad reports a duration as text, such as "30s", rather than in nanoseconds.
bool is_text_duration(const FieldDescriptor& field) {
    if (field.options().GetExtension(model::as_json).kind() != model::DURATION) return false;
    return is_listed(field.containing_type()->name(), "AgentConfig Artifact DrainOnShutdown Telemetry") ||
           is_listed(field.name(), "max_kill_timeout root_key_rotation_threshold start_timeout") ||
           field.name().find("_gc_") != std::string::npos;
}

// Whether the default is applied where the key is used, so that reporting false or 0 would be wrong.
bool has_implicit_default(const FieldDescriptor& field) {
    if (field.cpp_type() == FieldDescriptor::CPPTYPE_STRING) return false;
    return is_listed(
               field.containing_type()->name(),
               "AuditSink Consul DrainOnShutdown FingerprintConfig Identity PreemptionConfig ServerBackup") ||
           is_listed(field.name(),
                     "cleanup_dead_servers num_schedulers raft_snapshot_threshold raft_trailing_logs "
                     "use_client_consul_token");
}

// Goes by the key's last word, so that new keys such as `x_token` are covered.
bool holds_credential(const std::string& key) {
    return is_listed(key.substr(key.rfind('_') + 1), "auth encrypt key passphrase password secret token") ||
           is_listed(key, "circonus_submission_url otlp_headers");
}

std::string redacted_setting(const std::string& key, const std::string& value) {
    if (value.empty()) return value;
    // URLs, and the `provider=` and `exec=` forms of a join address, can have credentials inside.
    const bool is_address =
        is_listed(key.substr(key.rfind('_') + 1), "address endpoint endpoints issuer join servers url");
    const bool embeds = is_address && value.find_first_of("@?=") != std::string::npos;
    return embeds || holds_credential(key) ? kRedactedValue : value;
}

nlohmann::json block_json(const Message& block);

nlohmann::json repeated_json(const Message& block, const FieldDescriptor* field) {
    const auto& reflection = *block.GetReflection();
    auto all = field->is_map() ? nlohmann::json::object() : nlohmann::json::array();
    for (int i = 0; i < reflection.FieldSize(block, field); ++i) {
        if (field->is_map()) {
            const auto& entry = reflection.GetRepeatedMessage(block, field, i);
            const auto text = [&](const auto* part) { return entry.GetReflection()->GetString(entry, part); };
            all[text(field->message_type()->map_key())] =
                redacted_setting(field->name(), text(field->message_type()->map_value()));
        } else if (field->message_type()) {
            all.push_back(block_json(reflection.GetRepeatedMessage(block, field, i)));
        } else if (field->cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
            all.push_back(redacted_setting(field->name(), reflection.GetRepeatedString(block, field, i)));
        }
    }
    return all;
}

nlohmann::json singular_json(const Message& block, const FieldDescriptor* field) {
    const auto& reflection = *block.GetReflection();
    const bool present = reflection.HasField(block, field);
    if (!present && has_implicit_default(*field)) return nullptr;
    switch (field->cpp_type()) {
        case FieldDescriptor::CPPTYPE_BOOL:
            return reflection.GetBool(block, field);
        case FieldDescriptor::CPPTYPE_DOUBLE:
            return reflection.GetDouble(block, field);
        case FieldDescriptor::CPPTYPE_STRING:
            return redacted_setting(field->name(), reflection.GetString(block, field));
        case FieldDescriptor::CPPTYPE_INT64:
            if (!is_text_duration(*field)) return reflection.GetInt64(block, field);
            return present ? format_duration(reflection.GetInt64(block, field)) : "";
        case FieldDescriptor::CPPTYPE_MESSAGE:
            // These blocks take effect by being present.
            if (!present && is_listed(field->message_type()->name(),
                                      "DrainOnShutdown Identity SchedulerConfig ServerBackup Wait"))
                return nullptr;
            return block_json(reflection.GetMessage(block, field));
        default:
            return nullptr;
    }
}

nlohmann::json block_json(const Message& block) {
    auto object = nlohmann::json::object();
    const auto* type = block.GetDescriptor();
    for (int i = 0; i < type->field_count(); ++i) {
        const auto* field = type->field(i);
        if (field->message_type() == model::MapValue::descriptor()) continue;
        object[json_name_of(*field)] =
            field->is_repeated() ? repeated_json(block, field) : singular_json(block, field);
    }
    return object;
}

}  // namespace

nlohmann::json redacted_config_json(const agentconfig::AgentConfig& config) {
    return block_json(config);
}

}  // namespace drover::daemon
