// SPDX-License-Identifier: Apache-2.0
// Requests without a thread for each: everything happens on an executor of Asio. It runs one handler at a
// time: a strand, or an io_context with one thread. `done` is called there, once, never inside the call that
// begins it; a request's canceller ends it early. For thousands of small ones: checks of services.
#pragma once
#include <cstdint>
#include <functional>
#include <string>

#include <boost/asio/any_io_executor.hpp>

#include "http/client.h"

namespace drover::http {

enum class OversizedBody { Reject, Truncate };  // what becomes of a body that is longer than wanted

struct AsyncRequest {
    Request request;
    int64_t timeout_ns = 0;  // for all of it
    uint64_t body_bytes_max = kBodyBytesMax;
    OversizedBody oversized = OversizedBody::Reject;
};
void async_call(const boost::asio::any_io_executor& on, const Client& client, AsyncRequest what,
                std::function<void(Result<Response>)> done);

// Whether anybody listens there: connects, and closes.
void async_connect(const boost::asio::any_io_executor& on, const std::string& host, uint16_t port,
                   int64_t timeout_ns, Canceller* canceller, std::function<void(Status)> done);

}  // namespace drover::http
