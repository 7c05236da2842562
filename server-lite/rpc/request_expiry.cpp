// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/request_expiry.h"

#include "base/error_reason.h"
#include "ports/request_id.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/state/request_limits.h"

namespace drover::server {

Status check_request_expiry(const Replica& replica, const google::protobuf::Message& request) {
    constexpr int64_t kClockSkewNs = 2 * kSecond;
    const auto* field = request.GetDescriptor()->FindFieldByName("write");
    if (field == nullptr || field->message_type() != cluster::WriteOptions::descriptor()) return {};
    const auto& write = request.GetReflection()->GetMessage(request, field);
    const int64_t request_time = static_cast<const cluster::WriteOptions&>(write).request_time();
    if (request_time == 0) return {};
    const auto state = replica.store.snapshot();
    const int64_t now = replica.runtime.unix_now();
    int64_t complete_since = now - ports::kRequestAgeMaxNs;
    // A full table drops its oldest IDs before their time.
    if (state->requests.size() >= kRequestsMax)
        state->requests.each([&](std::string_view, const RowPtr<Requests>& oldest) {
            complete_since = std::max(complete_since, oldest->time() + kClockSkewNs);
            return false;
        });
    if (request_time >= complete_since) return {};
    return make_error(Code::FailedPrecondition, ErrorReason::RequestExpired,
                      "the request ID has expired: the leader recognizes duplicates only of the last {}s, "
                      "and this request is older",
                      std::max<int64_t>(0, now - complete_since) / kSecond);
}

}  // namespace drover::server
