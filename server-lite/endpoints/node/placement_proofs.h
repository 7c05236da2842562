// SPDX-License-Identifier: Apache-2.0
// An allocation that restored servers adopt gives its node access to the job's secrets. So a node must show
// that the lost servers had placed it there. If the snapshot has the job version, the node names its submit
// time. Otherwise it returns a proof that came with the allocation: an HMAC under a root key.
#pragma once
#include "proto/model/inventory.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {

class Keyring;

// Thread-safe.
class PlacementProofs {
 public:
    // Without ACLs, anybody can read and change any job, so no proof is issued or required.
    PlacementProofs(const Keyring& keyring, bool acl_enabled) : keyring_(keyring), required_(acl_enabled) {}

    // Returns an empty string if no proof is needed, or if this server has no root key.
    std::string issue(const State& state, const AllocRecord& record) const;
    bool accepts(const State& state, const model::HeldAllocation& held) const;

 private:
    const Keyring& keyring_;
    const bool required_;
};

}  // namespace drover::server
