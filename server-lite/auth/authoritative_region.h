// SPDX-License-Identifier: Apache-2.0
// In which region a call is answered (proto/cluster/home.proto).
#pragma once
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include "server-lite/state/state.h"

namespace drover::server {

// Whether it is the authoritative region, whichever the request names. As far as this state knows: every
// region has the global tokens and the auth methods.
bool is_for_authoritative(const google::protobuf::MethodDescriptor& method,
                          const google::protobuf::Message& request, const State& state);

}  // namespace drover::server
