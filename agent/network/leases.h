// SPDX-License-Identifier: Apache-2.0
// Address leases of the built-in bridge, which Nomad and other drover agents on this host may share.
//
// The CNI plugin host-local keeps one file per address. drover and Nomad use kLeaseRoot; earlier versions use
// the plugin's default directory. Each lease therefore gets a symlink in the other directory.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::agent {

inline constexpr const char* kLeaseRoot = "/var/run/cni";
inline constexpr const char* kBridgeNetwork = "nomad";  // the CNI network, whatever the bridge is called

// Adds the missing symlinks and removes those of released addresses. Blocking.
Status mirror_leases(const std::string& bridge);

}  // namespace drover::agent
