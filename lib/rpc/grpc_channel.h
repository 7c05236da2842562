// SPDX-License-Identifier: Apache-2.0
// Common setup for the agent's gRPC channels.
#pragma once
#include <grpcpp/support/channel_arguments.h>
#include <grpcpp/support/status.h>

#include "base/result.h"

namespace drover::ports {

// Returns the base arguments for a gRPC channel. Thread-safe.
//
// The first call also keeps gRPC's callback threads alive until the process exits. gRPC would otherwise join
// them when the last channel is destroyed. If that happened on a callback thread, as it often does, the
// thread would join itself and use a freed queue.
grpc::ChannelArguments channel_arguments();

// Returns the status of a failed cluster RPC. Its details are the name of the error's reason.
grpc::Status wire_status(const Error& error);

// Redirects gRPC's log from stderr to our debug log, and disables the costly lock-order tracking that
// Debian's Abseil has. Thread-safe; channel_arguments() calls it too.
void configure_grpc();

}  // namespace drover::ports
