// SPDX-License-Identifier: Apache-2.0
#include "api/server/request_id.h"

#include "base/hex.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "crypto/digest.h"
#include "ports/request_id.h"

namespace drover::api {

Status check_request_id(const Request& request) {
    const auto id = request.header(ports::kRequestIdHeader), time = request.header(ports::kRequestTimeHeader);
    if (id.empty() && time.empty()) return {};
    if (!is_uuid(id))
        return make_error(Code::InvalidArgument, "X-Drover-Request-Id is {:?}, expected a UUID", id);
    if (parse_int(time).value_or(0) <= 0)
        return make_error(Code::InvalidArgument,
                          "X-Drover-Request-Time is {:?}, expected the Time of /v1/status/servers", time);
    return {};
}

void read_request_id(const Request& request, cluster::WriteOptions& write) {
    const auto id = request.header(ports::kRequestIdHeader);
    if (id.empty()) return;
    auto hasher = crypto::Hasher::sha256();
    // No part before the body can contain a line break, except for the token, which is quoted.
    hasher.update(fmt::format("{}\n{:?}\n{} {}\n", id, token_of(request), request.method, request.target));
    hasher.update(request.body);
    const std::string digits = hex(hasher.finish());
    write.set_request_id(fmt::format("{}-{}-{}-{}-{}", digits.substr(0, 8), digits.substr(8, 4),
                                     digits.substr(12, 4), digits.substr(16, 4), digits.substr(20, 12)));
    write.set_request_time(parse_int(request.header(ports::kRequestTimeHeader)).value_or(0));
}

}  // namespace drover::api
