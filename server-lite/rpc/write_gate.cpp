// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/write_gate.h"

namespace drover::server {

uint64_t WriteGate::gated_bytes(const cluster::Policy& policy, const google::protobuf::Message& request) {
    constexpr uint64_t kLargeBytes = 64U << 10U;
    if (policy.right() == "client" || policy.right() == "server") return 0;
    const uint64_t bytes = request.ByteSizeLong();
    return bytes < kLargeBytes ? 0 : bytes;
}

Result<bool> WriteGate::enter(ByteSemaphore::Permit& permit, uint64_t bytes, std::function<void()> resume) {
    if (const auto use = budget_.use(); use.used + bytes * MemoryBudget::kWriteCopies > use.limit)
        return make_error(Code::ResourceExhausted,
                          "the server is short of memory ({} of {} MB in use) for a request of {} KB. Send a "
                          "smaller one, or ask an operator to free or add memory",
                          use.used >> 20U, use.limit >> 20U, bytes >> 10U);
    const auto outcome = running_.acquire(permit, bytes, std::move(resume));
    if (outcome != ByteSemaphore::Outcome::Refused) return outcome == ByteSemaphore::Outcome::Granted;
    return make_error(Code::ResourceExhausted,
                      "{} MB of large requests are already waiting for the server's memory. Try again, and "
                      "send fewer at once",
                      budget_.waiting_writes() >> 20U);
}

}  // namespace drover::server
