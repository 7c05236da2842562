// SPDX-License-Identifier: Apache-2.0
// IP address leases of the built-in bridge, which Nomad and other drover agents on this host may share. The
// CNI plugin host-local keeps one file per leased address. drover and Nomad keep these files under
// kLeaseRoot, but earlier versions use the plugin's default directory. To avoid assigning an address twice,
// each lease gets a symlink in the other directory.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::agent {

inline constexpr const char* kLeaseRoot = "/var/run/cni";
// The name of the CNI network. It does not depend on the name of the bridge device.
inline constexpr const char* kBridgeNetwork = "nomad";

// Symlinks each IP address lease into the other of the two lease directories (kLeaseRoot and host-local's
// default), and removes the symlinks of released addresses. Blocking.
Status mirror_leases(const std::string& bridge);

}  // namespace drover::agent
