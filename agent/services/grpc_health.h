// SPDX-License-Identifier: Apache-2.0
// One call to the standard gRPC health service. This interface hides gRPC's heavy headers.
#pragma once
#include <functional>
#include <memory>

#include "agent/services/check.h"
#include "base/result.h"

namespace drover::agent {

class GrpcHealth {
 public:
    // Calls `done` once, on a gRPC thread, with Ok if the service is SERVING.
    static std::unique_ptr<GrpcHealth> start(const Check& check, std::function<void(Status)> done);
    // Cancels the call and waits for `done` to return, so `done` must not destroy this object.
    virtual ~GrpcHealth() = default;
};

}  // namespace drover::agent
