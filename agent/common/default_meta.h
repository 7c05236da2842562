// SPDX-License-Identifier: Apache-2.0
// The metadata that a node has unless its configuration overrides it. Service mesh tasks use it.
#pragma once
#include <map>
#include <string>

namespace drover::agent {

inline std::map<std::string, std::string> default_node_meta() {
    const std::string envoy = "docker.io/envoyproxy/envoy:v${NOMAD_envoy_version}";
    return {{"connect.gateway_image", envoy},
            {"connect.log_level", "info"},
            {"connect.proxy_concurrency", "1"},
            {"connect.sidecar_image", envoy},
            {"connect.transparent_proxy.default_outbound_port", "15001"},
            {"connect.transparent_proxy.default_uid", "101"}};
}

}  // namespace drover::agent
