// SPDX-License-Identifier: Apache-2.0
// Bodies that come piece by piece and may take for ever: a followed log, a file whose reader pauses. Each
// holds a thread only while a piece is read, so thousands can be open. Used by routes.
#pragma once
#include <functional>
#include <optional>
#include <string>

#include "api/server/exchange.h"

namespace drover::api {

struct Piece {
    std::string bytes;
    bool last = false;
    bool cut = false;  // there is more, and it cannot be had: nobody shall take what was sent for the whole
};
// Called by one thread at a time, which it may block for as long as a disk does. Nothing: there is none now,
// and `more` will be called, once.
using NextPiece = std::function<std::optional<Piece>(std::function<void()> more)>;

// Answers with all that `next` gives, and lets go of it after the last piece, or when the client has left.
void send_pieces(const ExchangePtr& exchange, std::string content_type, NextPiece next,
                 std::vector<std::pair<std::string, std::string>> headers = {});

}  // namespace drover::api
