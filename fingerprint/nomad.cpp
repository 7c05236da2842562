// SPDX-License-Identifier: Apache-2.0
// The versions this agent answers as, its own version, and where it can be reached.
#include "base/clock.h"
#include "base/version.h"
#include "fingerprint/detector.h"
#include "model/feature_level.h"

namespace drover::fingerprint {

Status detect_nomad(const Input& input, model::Node& node) {
    set_attribute(node, "nomad.version", std::string(kNomadVersion));
    set_attribute(node, "drover.version", std::string(kVersion));
    if (!build_revision.empty()) set_attribute(node, "drover.revision", std::string(build_revision));
    set_attribute(node, "drover.feature_level", std::to_string(model::kFeatureLevel));
    const auto& client = input.config.client();
    set_attribute(node, "drover.max_kill_timeout", format_duration(client.max_kill_timeout()));
    const bool discovery = !client.has_nomad_service_discovery() || client.nomad_service_discovery();
    set_attribute(node, "nomad.service_discovery", discovery ? "true" : "false");
    set_attribute(node, "plugins.host_volume.mkdir.version", "0.0.1");
    // Services of provider "consul" are welcome: the cluster's own table is their catalogue. Where there is a
    // Consul, the agent says what it is when it has answered.
    if (discovery && input.config.consul().empty()) {
        set_attribute(node, "consul.version", std::string(kConsulVersion));
        set_attribute(node, "consul.datacenter", input.config.datacenter());
    }
    if (!input.config.advertise().http().empty()) {
        set_attribute(node, "unique.advertise.address", input.config.advertise().http());
    }
    return {};
}

}  // namespace drover::fingerprint
