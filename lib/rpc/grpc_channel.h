// SPDX-License-Identifier: Apache-2.0
// What every gRPC channel of an agent begins with.
#pragma once
#include <grpcpp/support/channel_arguments.h>

namespace drover::ports {

// Any thread. From the first call on, gRPC's callback threads live as long as the process. Without this gRPC
// joins them when the last channel is destroyed, on the thread that destroys it; and as each open call holds
// its channel, that thread is often one of them, at the end of a callback: it would join itself and go on
// with a freed queue.
grpc::ChannelArguments channel_arguments();

// What gRPC has to say goes into our log, for debugging; otherwise it writes lines of its own to stderr. Any
// thread; channel_arguments() does it too.
void log_grpc();

}  // namespace drover::ports
