// SPDX-License-Identifier: Apache-2.0
// Common setup for the agent's gRPC channels.
#pragma once
#include <grpcpp/support/channel_arguments.h>

namespace drover::ports {

// Thread-safe. The first call keeps gRPC's callback threads alive for the life of the process. Otherwise gRPC
// joins them when the last channel is destroyed. That often happens on a callback thread, which would then
// join itself and use a freed queue.
grpc::ChannelArguments channel_arguments();

// Redirects gRPC's log from stderr to our debug log. Thread-safe; channel_arguments() calls it too.
void log_grpc();

}  // namespace drover::ports
