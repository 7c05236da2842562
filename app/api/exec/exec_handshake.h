// SPDX-License-Identifier: Apache-2.0
// Handles exec requests that send their token in the first WebSocket message (ws_handshake=true), as Nomad's
// browser clients do. The upgrade is accepted unauthenticated. The request is then dispatched again with the
// token, and is authorized, audited and forwarded as usual. A rejection becomes a close frame.
#pragma once
#include <functional>

#include "api/server/exchange.h"

namespace drover::api {

bool has_deferred_token(const Request& request);

// Accepts the WebSocket and reads the token from its first message. Then calls `dispatch`, on the
// connection's strand, with a copy of the request that carries the token.
void await_token(const ExchangePtr& exchange, std::function<void(const ExchangePtr&)> dispatch);

}  // namespace drover::api
