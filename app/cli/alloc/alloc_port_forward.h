// SPDX-License-Identifier: Apache-2.0
#pragma once
#include "api/client/client.h"
#include "cli/framework/command.h"

namespace drover::cli {

// Returns the ID of the allocation for a new connection. Called from several threads.
using FindForwardTarget = std::function<Result<std::string>(api::Client&)>;

// Forwards a port on 127.0.0.1 to an allocation's port until the process ends.
Status forward_in_background(const Streams& io, const api::ClientOptions& options, uint16_t local,
                             const std::string& label, FindForwardTarget find_target);

}  // namespace drover::cli
