// SPDX-License-Identifier: Apache-2.0
// The machine's RDMA adapters: InfiniBand, RoCE and EFA.
#pragma once
#include "fingerprint/detector.h"

namespace drover::fingerprint {

// Sets `unique.rdma.NAME` to "active", "inactive", or "down" if the node has had it as active.
Status detect_rdma(const Input& input, model::Node& node);

// Returns the device files of the active adapters on the PCI switches of `cards`, or of all active ones if a
// card has none there. Leaves out excluded adapters, and those that a device plugin hands out.
std::vector<std::string> rdma_files_for(const std::vector<std::string>& cards, const model::Node& node,
                                        const agentconfig::Client& client, const std::string& root = "");

}  // namespace drover::fingerprint
