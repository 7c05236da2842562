// SPDX-License-Identifier: Apache-2.0
// An exec whose token comes in its first message (ws_handshake=true), as pages written for Nomad send it. The
// WebSocket is agreed to before anybody is known. Then the request is asked anew with that token, and is
// judged, written down and passed on like any other; a refusal reaches the client as a close frame. For the
// router.
#pragma once
#include <functional>

#include "api/server/exchange.h"

namespace drover::api {

bool token_comes_later(const Request& request);

// `ask` gets the request with its token, on the session's strand.
void await_token(const ExchangePtr& exchange, std::function<void(const ExchangePtr&)> ask);

}  // namespace drover::api
