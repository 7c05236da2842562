// SPDX-License-Identifier: Apache-2.0
// Reads the bodies of one connection's requests. Beyond its first piece, a large body stays in the socket
// until it has its turn, so the agent's memory does not grow with the number of callers. Used on the
// session's strand.
#pragma once
#include <functional>
#include <optional>
#include <string>

#include <boost/beast/core/flat_buffer.hpp>

#include "api/server/deadline.h"
#include "api/server/services.h"
#include "http/message_parser.h"
#include "http/stream.h"

namespace drover::api {

struct BodyFailure {
    int status = 0;  // 0 if the client has gone
    std::string text = {};
};

class BodyReader {
 public:
    using Parser = drover::http::MessageParser<true>;
    using Done = std::function<void(const std::optional<BodyFailure>&)>;

    BodyReader(Services& services, drover::http::Stream& stream, boost::beast::flat_buffer& buffer,
               Deadline& deadline)
        : services_(services), stream_(stream), buffer_(buffer), deadline_(deadline) {}

    // Chooses where the body goes, once the parser has read the headers.
    std::optional<BodyFailure> prepare(Parser& parser);
    // `done` must keep this object and the parser alive. It is not called if end_turn() ends the wait.
    void read(Parser& parser, Done done);
    // Returns the file that has the body, or null if it is in memory.
    std::shared_ptr<UniqueFd> take_file() { return std::move(file_); }
    // Call when the request has been answered, or the connection has ended.
    void end_turn() { permit_.release(); }

 private:
    void read_piece(Parser& parser, Done done);

    Services& services_;
    drover::http::Stream& stream_;
    boost::beast::flat_buffer& buffer_;
    Deadline& deadline_;
    std::shared_ptr<UniqueFd> file_;
    ByteSemaphore::Permit permit_;
};

}  // namespace drover::api
