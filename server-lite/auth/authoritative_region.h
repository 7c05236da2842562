// SPDX-License-Identifier: Apache-2.0
// Decides which RPCs are forwarded to the authoritative region (proto/cluster/home.proto).
#pragma once
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns true if the authoritative region must handle the request, whichever region it names. The local
// state is enough to decide, because global tokens and auth methods are replicated to every region.
bool is_for_authoritative(const google::protobuf::MethodDescriptor& method,
                          const google::protobuf::Message& request, const State& state);

}  // namespace drover::server
