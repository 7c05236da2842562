// SPDX-License-Identifier: Apache-2.0
// Refuses a write that might be a duplicate of one whose request ID is no longer stored.
#pragma once
#include "server-lite/replica/replica.h"

namespace drover::server {

// Checks a request whose ID is not in the state. One without WriteOptions.request_time always passes.
Status check_request_expiry(const Replica& replica, const google::protobuf::Message& request);

}  // namespace drover::server
