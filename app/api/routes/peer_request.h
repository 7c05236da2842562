// SPDX-License-Identifier: Apache-2.0
// Sends a request to another agent, and its response to the client.
#pragma once
#include <string>
#include <string_view>

#include "api/server/exchange.h"

namespace drover::cluster {
class TunnelOpenRequest;
}

namespace drover::api {

struct PeerAgent {
    std::string address;  // host:port
    bool tls = false;
    std::string owner;  // for errors: "node 1a2b3c4d" or "server a.global"
};

// These two block. They return an error only if the peer has not received the request, which can then be sent
// another way. Otherwise the exchange is answered.
Status send_by_dialling(const ExchangePtr& exchange, const PeerAgent& peer);
Status send_by_tunnel(const ExchangePtr& exchange, const PeerAgent& peer,
                      const cluster::TunnelOpenRequest& open);

void fail_unreachable(Exchange& exchange, const PeerAgent& peer, std::string_view why);

}  // namespace drover::api
