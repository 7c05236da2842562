// SPDX-License-Identifier: Apache-2.0
// Tests how a caller's request ID becomes the one that servers see.
#include "api/server/request_id.h"

#include <gtest/gtest.h>

#include <set>

#include "base/uuid.h"

namespace drover::api {
namespace {

Request request_with_id() {
    Request request;
    request.method = "PUT";
    request.target = "/v1/acl/token";
    request.headers = {{"x-drover-request-id", "c91e127f-c5d1-de17-2128-7249f27d5090"},
                       {"x-drover-request-time", "12"}};
    return request;
}

cluster::WriteOptions write_options_of(const Request& request) {
    cluster::WriteOptions write;
    read_request_id(request, write);
    return write;
}

TEST(RequestId, IsTheSameOnlyForTheSameRequestOfTheSameCaller) {
    const auto first = write_options_of(request_with_id());
    EXPECT_TRUE(is_uuid(first.request_id()));
    EXPECT_EQ(first.request_time(), 12);
    EXPECT_EQ(write_options_of(request_with_id()).request_id(), first.request_id());

    std::vector<Request> requests(6, request_with_id());
    requests[1].headers["x-nomad-token"] = "other";
    requests[2].headers["x-drover-request-id"] = new_uuid();
    requests[3].method = "DELETE";
    requests[4].target = "/v1/acl/login";
    requests[5].body = "{}";
    std::set<std::string> ids;
    for (const auto& request : requests) ids.insert(write_options_of(request).request_id());
    EXPECT_EQ(ids.size(), requests.size());
}

TEST(RequestId, NeedsBothHeadersOrNeither) {
    EXPECT_TRUE(check_request_id(Request()));
    EXPECT_TRUE(check_request_id(request_with_id()));
    for (const char* name : {"x-drover-request-id", "x-drover-request-time"}) {
        auto request = request_with_id();
        request.headers[name] = "x";
        EXPECT_FALSE(check_request_id(request)) << name;
        request.headers.erase(name);
        EXPECT_FALSE(check_request_id(request)) << name;
    }
}

}  // namespace
}  // namespace drover::api
