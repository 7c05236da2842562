// SPDX-License-Identifier: Apache-2.0
// Asynchronous HTTP requests, for many small calls such as health checks. The Asio executor must run one
// handler at a time, as a strand or a single-threaded io_context does. The `done` callback runs exactly once
// on that executor, never inside the initiating call. To abort a request, use its `canceller`.
#pragma once
#include <cstdint>
#include <functional>
#include <string>

#include <boost/asio/any_io_executor.hpp>

#include "http/client.h"

namespace drover::http {

enum class OversizedBody { Reject, Truncate };  // how to handle a body above body_bytes_max

struct AsyncRequest {
    Request request;
    int64_t timeout_ns = 0;  // for the whole request and response
    uint64_t body_bytes_max = kBodyBytesMax;
    OversizedBody oversized = OversizedBody::Reject;
};
void async_call(const boost::asio::any_io_executor& on, const Client& client, AsyncRequest what,
                std::function<void(Result<Response>)> done);

// Tests whether a TCP port accepts connections: connects, then closes.
void async_connect(const boost::asio::any_io_executor& on, const std::string& host, uint16_t port,
                   int64_t timeout_ns, Canceller* canceller, std::function<void(Status)> done);

}  // namespace drover::http
