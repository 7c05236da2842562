// SPDX-License-Identifier: Apache-2.0
// An upgraded connection passed through to another agent: bytes both ways, unread. When one side ends, both
// do.
#pragma once
#include <memory>
#include <string>

#include "api/server/exchange.h"
#include "http/connection.h"

namespace drover::api {

// `first` is sent to the peer before anything else: the request. The peer's answer goes to the client as it
// is. If the peer closes without one, the client gets the HTTP response `fallback`, unless that is empty.
std::shared_ptr<Upgrade> make_tunnel(ExchangePtr exchange, drover::http::Connection peer, std::string first,
                                     std::string fallback = "");

}  // namespace drover::api
