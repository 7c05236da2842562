// SPDX-License-Identifier: Apache-2.0
// Failures that concern one request: input that the server refuses, and exceptions in handlers.
#pragma once
#include <string_view>

#include "api/server/exchange.h"
#include "base/contain.h"

namespace drover::api {

// Logs a request that is malformed or exceeds a limit. Rate-limited, since anyone can send one.
void log_refusal(std::string_view remote, std::string_view reason);

// Responds with status 500, or closes the connection if the response has begun.
void abort_request(Exchange& exchange, const Error& error);

// Runs a step of a request's handler. An exception fails only that request.
template <class Step>
void contain_request(Exchange& exchange, Step&& step) {
    if (const Status status = contain("an HTTP request", step); !status)
        abort_request(exchange, status.error());
}

}  // namespace drover::api
