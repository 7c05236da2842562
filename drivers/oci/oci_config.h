// SPDX-License-Identifier: Apache-2.0
// The oci driver's configuration: the docker driver's, without the options that need a daemon.
#pragma once
#include "drivers/container/docker_config.h"
#include "net/task_network.h"

namespace drover::drivers::oci {

struct OciPluginConfig {
    DockerPluginConfig docker;
    std::string runtime;    // see find_runtime()
    std::string data_root;  // holds images and writable layers; empty: the state directory does
    std::string bridge_name = net::kTaskBridgeName;
    std::string bridge_subnet = net::kTaskBridgeSubnet;
    std::string bridge_subnet_ipv6;
    int64_t bridge_mtu = 0;               // 0: that of the default route
    std::vector<std::string> bridge_dns;  // empty: the host's name servers

    net::Bridge bridge() const;
};

sdk::HclSpec plugin_config_spec();
Result<OciPluginConfig> decode_plugin_config(std::string_view msgpack);

// Returns InvalidArgument, naming the option, if the task needs a Docker daemon.
Result<DockerTaskConfig> decode_task_config(std::string_view msgpack);

}  // namespace drover::drivers::oci
