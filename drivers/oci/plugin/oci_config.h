// SPDX-License-Identifier: Apache-2.0
// The oci driver's configuration: the docker driver's, without the options that need a daemon.
#pragma once
#include "drivers/container/docker_config.h"
#include "net/task_network.h"

namespace drover::drivers::oci {

struct OciPluginConfig {
    DockerPluginConfig docker;
    std::string runtime = "runc";
    std::string bridge_name = net::kTaskBridgeName;
    std::string bridge_subnet = net::kTaskBridgeSubnet;

    net::Bridge bridge() const {
        return {.name = bridge_name, .subnet = bridge_subnet, .subnet_ipv6 = "", .hairpin = true};
    }
};

sdk::HclSpec plugin_config_spec();
Result<OciPluginConfig> decode_plugin_config(std::string_view msgpack);

// Returns InvalidArgument, naming the option, if the task needs a Docker daemon.
Result<DockerTaskConfig> decode_task_config(std::string_view msgpack);

}  // namespace drover::drivers::oci
