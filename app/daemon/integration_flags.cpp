// SPDX-License-Identifier: Apache-2.0
#include "daemon/integration_flags.h"

#include "base/clock.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::daemon {
namespace {

constexpr std::string_view kConsulFlagKeys =
    "address auth auto_advertise ca_file cert_file checks_use_advertise client_auto_join "
    "client_failures_before_critical client_failures_before_warning client_http_check_name "
    "client_service_name key_file server_auto_join server_failures_before_critical "
    "server_failures_before_warning server_http_check_name server_rpc_check_name server_serf_check_name "
    "server_service_name ssl token verify_ssl";
constexpr std::string_view kVaultFlagKeys =
    "address ca_file ca_path cert_file create_from_role enabled key_file namespace tls_server_name "
    "tls_skip_verify";

template <class Block>
Block* first_block(google::protobuf::RepeatedPtrField<Block>* blocks) {
    return blocks->empty() ? blocks->Add() : blocks->Mutable(0);
}

}  // namespace

google::protobuf::Message* IntegrationFlag::block(agentconfig::AgentConfig& config) const {
    if (key->containing_type() == agentconfig::Vault::descriptor())
        return first_block(config.mutable_vault());
    return first_block(config.mutable_consul());
}

const std::vector<IntegrationFlag>& integration_flags() {
    static const auto table = [] {
        std::vector<IntegrationFlag> flags;
        for (const auto& [type, keys] : {std::pair{agentconfig::Consul::descriptor(), kConsulFlagKeys},
                                         std::pair{agentconfig::Vault::descriptor(), kVaultFlagKeys}}) {
            const auto block = to_lower(type->name());
            for (const auto& key : split(keys, ' '))
                flags.push_back({block + "-" + replace_all(key, "_", "-"),
                                 fmt::format("Set the configuration key {}.{}.", block, key),
                                 type->FindFieldByName(key)});
        }
        return flags;
    }();
    return table;
}

void apply_dev_integrations(const AgentFlags& flags, agentconfig::AgentConfig& defaults) {
    if (flags.dev_connect) {
        first_block(defaults.mutable_consul());
        defaults.mutable_client()->clear_network_interface();  // bridge networks cannot reach loopback ports
    }
    if (flags.dev_consul) {
        auto* consul = first_block(defaults.mutable_consul());
        consul->mutable_service_identity()->set_ttl(kHour);
        consul->mutable_task_identity()->set_ttl(kHour);
    }
    if (flags.dev_vault) {
        auto* vault = first_block(defaults.mutable_vault());
        vault->set_enabled(true);
        vault->set_address("http://localhost:8200");
    }
}

}  // namespace drover::daemon
