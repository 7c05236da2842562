// SPDX-License-Identifier: Apache-2.0
// Address leases in the format of CNI's host-local plugin: one file per address, which names its holder.
// Nomad and earlier versions of drover lease from the same directory.
#pragma once
#include "base/result.h"
#include "net/endpoint.h"
#include "net/ip.h"

namespace drover::net {

inline constexpr const char* kLeaseDir = "/var/run/cni/nomad";

// Leases addresses in rotation, so that a released one is reused as late as possible.
Result<Ip> lease_address(const Subnet& subnet, const std::string& id);

// Releases the addresses that `id` holds. Searches all leases unless they are `known`.
Status release_addresses(const std::string& id, const Addresses* known);

// Removes the directory if no address is leased.
Status remove_lease_directory();

}  // namespace drover::net
