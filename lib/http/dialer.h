// SPDX-License-Identifier: Apache-2.0
// Establishes a connection: DNS lookup, connect, proxy tunnel and TLS handshake. A non-blocking state
// machine; see wait.h.
#pragma once
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "http/client_state.h"
#include "http/lookup.h"
#include "http/url.h"
#include "http/wait.h"

namespace drover::http {

struct Route {
    Url to;
    std::optional<Url> proxy;
    // True to open a tunnel through the proxy with CONNECT. False if the proxy forwards plain HTTP requests.
    bool tunnel = false;
    std::string name;  // key in the connection pool
};
enum class Traffic { Http, Raw };
Result<Route> route_to(const ClientOptions& options, Url to, Traffic traffic);

class Dialer {
 public:
    Dialer(std::shared_ptr<ClientState> client, Route route, Canceller* canceller, int64_t deadline);

    Step advance();
    Connection take() { return std::move(connection_); }

 private:
    // Begin -> [LookUp] -> Connect -> Connecting -> [WriteProxy -> ReadProxy] -> [Handshake] -> Done.
    // A failed attempt returns to Connect with the next address.
    enum class State { Begin, LookUp, Connect, Connecting, WriteProxy, ReadProxy, Handshake, Done };

    Step step();
    Step begin();
    Step look_up();
    Step connect();
    Step connecting();
    Step refused(int error);
    Step connected();
    Step write_proxy();
    Step read_proxy();
    Step secure();
    Step handshake();
    Error timeout_error() const;
    const Url& first() const { return route_.proxy ? *route_.proxy : route_.to; }
    std::string proxy_name() const { return "proxy " + route_.proxy->authority(); }

    const std::shared_ptr<ClientState> client_;
    const Route route_;
    Canceller* const canceller_;
    const int64_t deadline_;

    State state_ = State::Begin;
    std::optional<Lookup> lookup_;
    std::vector<Address> addresses_;
    size_t next_ = 0;  // index into addresses_
    Socket socket_;
    int64_t attempt_until_ = 0;
    std::optional<Error> failure_;  // error of the first address tried
    Connection connection_;
    std::string proxy_request_;  // unsent part of the CONNECT request
    ResponseReader proxy_response_;
};

}  // namespace drover::http
