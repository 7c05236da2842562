// SPDX-License-Identifier: Apache-2.0
// Streams long-lived response bodies, such as followed logs. A stream holds a thread only while it reads a
// chunk, so thousands can be open.
#pragma once
#include <functional>
#include <optional>
#include <string>

#include "api/server/exchange.h"

namespace drover::api {

struct Chunk {
    std::string bytes;
    bool last = false;
    bool failed = false;  // reading failed: abort the response, so that it does not look complete
};
// Returns the next chunk and may block on disk I/O. Calls never overlap. If no data is ready, returns nullopt
// and calls `more` once when it is time to try again.
using NextChunk = std::function<std::optional<Chunk>(std::function<void()> more)>;

// Streams the chunks that `next` returns as the response body. `next` is destroyed after the last chunk or
// when the client disconnects.
void send_chunks(const ExchangePtr& exchange, std::string content_type, NextChunk next,
                 std::vector<std::pair<std::string, std::string>> headers = {});

}  // namespace drover::api
