// SPDX-License-Identifier: Apache-2.0
// The order of the steps before a start. The driver's own config block is decoded after them (it needs the
// environment).
#include "agent/task/hooks/hook.h"

namespace drover::agent {

std::span<const Hook> task_hooks() {
    static constexpr Hook kHooks[] = {
        {"env", HookFailure::Setup, true, env_hook},
        {"validate", HookFailure::Validation, false, validate_hook},
        {"task_dir", HookFailure::Setup, false, task_dir_hook},
        {"api_socket", HookFailure::Setup, false, api_socket_hook},
        {"isolation", HookFailure::Setup, false, isolation_hook},
        {"resources", HookFailure::Setup, true, resources_hook},
        {"network", HookFailure::Setup, true, network_hook},
        {"volumes", HookFailure::Setup, true, volumes_hook},
        {"made_volumes", HookFailure::Setup, false, made_volumes_hook},
        {"devices", HookFailure::Setup, false, devices_hook},
        {"dispatch_payload", HookFailure::Setup, false, dispatch_payload_hook},
        {"csi_plugin", HookFailure::Setup, false, nullptr, make_csi_plugin_hook},
        {"identity", HookFailure::Setup, false, nullptr, make_identity_hook},
        {"vault", HookFailure::Setup, false, nullptr, make_vault_hook},
        {"consul", HookFailure::Setup, false, nullptr, make_consul_hook},
        {"connect", HookFailure::Setup, false, nullptr, make_connect_hook},
        {"secrets", HookFailure::Setup, false, nullptr, make_secrets_hook},
        {"artifacts", HookFailure::Download, false, nullptr, make_artifacts_hook},
        {"templates", HookFailure::Setup, false, nullptr, make_templates_hook},
        {"logs", HookFailure::Setup, false, logs_hook},
        {"device_health", HookFailure::Setup, false, nullptr, make_device_health_hook},
        {"services", HookFailure::Setup, false, nullptr, make_services_hook},
    };
    return kHooks;
}

}  // namespace drover::agent
