// SPDX-License-Identifier: Apache-2.0
// Turns the request ID that an HTTP caller sends into the one by which servers deduplicate the write.
#pragma once
#include "api/server/request.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::api {

// Fails unless the request has valid values in both headers of ports/request_id.h, or has neither header.
Status check_request_id(const Request& request);

// Sets `request_id` and `request_time` if the caller sent them. The ID is a hash that also covers the token,
// the target and the body. A caller therefore cannot suppress another's write or obtain its response, which
// can contain a secret.
void read_request_id(const Request& request, cluster::WriteOptions& write);

}  // namespace drover::api
