// SPDX-License-Identifier: Apache-2.0
// The strictest isolation level that the agent can enforce on this machine. Each driver has its own.
#include "model/isolation.h"

#include <unistd.h>

#include "base/search_path.h"
#include "fingerprint/detector.h"
#include "fingerprint/fingerprint.h"

namespace drover::fingerprint {

std::string missing_for_restricted() {
    if (::geteuid() != 0) return "root privileges";
    if (!find_program("iptables", kDefaultPath)) return "iptables";
    if (!find_program("mkfs.ext4", kDefaultPath)) return "mkfs.ext4 (e2fsprogs)";
    return ::access("/dev/loop-control", R_OK | W_OK) == 0 ? "" : "loop devices (/dev/loop-control)";
}

Status detect_isolation(const Input& /*input*/, model::Node& node) {
    const bool has_bridge = node.attributes().contains("nomad.bridge.hairpin_mode");
    const auto level =
        has_bridge && missing_for_restricted().empty() ? Isolation::Restricted : Isolation::Baseline;
    set_attribute(node, model::kNodeIsolation, std::string(isolation_name(level)));
    return {};
}

}  // namespace drover::fingerprint
