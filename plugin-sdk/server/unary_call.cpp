// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/unary_call.h"

#include <chrono>

#include "drover/call.h"
#include "plugin-sdk/process/guard.h"
#include "plugin-sdk/wire/driver_wire.h"
#include "plugin-sdk/wire/text_wire.h"

namespace drover::sdk {
namespace {

std::optional<int64_t> steady_deadline(std::chrono::system_clock::time_point deadline) {
    if (deadline == std::chrono::system_clock::time_point::max()) return std::nullopt;
    const auto steady = std::chrono::steady_clock::now() + (deadline - std::chrono::system_clock::now());
    return std::chrono::nanoseconds(steady.time_since_epoch()).count();
}

}  // namespace

void UnaryCall::run(const std::function<Status()>& handler) {
    const ScopedCall scope({cancelled_.get_token(), steady_deadline(context_->deadline())});
    const Status status = guarded(name_, task_id_, handler);
    if (status && response_) wire::repair_text(*response_);
    Finish(status ? grpc::Status::OK : wire::to_status(status.error()));
}

}  // namespace drover::sdk
