// SPDX-License-Identifier: Apache-2.0
// One end of a reverse tunnel: copies bytes between a local socket and the leader's relay. Each direction has
// one chunk in flight, so a slow reader stalls only its own tunnel. Used only on the TunnelLoop.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "api/tunnel/tunnel_loop.h"
#include "base/fd.h"
#include "http/stream.h"
#include "proto/cluster/tunnel.pb.h"

namespace drover::api {

struct SocketPair {
    static Result<SocketPair> create();  // both are non-blocking
    UniqueFd tunnel_side, http_side;
};

class TunnelEnd : public std::enable_shared_from_this<TunnelEnd> {
 public:
    // The caller's end closes the tunnel when its socket is closed. The node's end waits for that, because
    // the caller may not have read the whole response yet.
    enum class Side { Caller, Node };

    TunnelEnd(TunnelLoop& loop, Side side, std::string region, std::string key, UniqueFd socket);

    // `on_closed` runs once, never within this call.
    void start(std::function<void()> on_closed);
    void close();

 private:
    using Response = Result<cluster::TunnelResponse>;

    // `wait_ns` is 0 for a call that does not block.
    cluster::TunnelRequest make_request(int64_t wait_ns) const;
    void read_socket();
    void send(std::string_view data);
    void on_sent(Response& response);
    void receive();
    void on_received(Response& response);
    void keep_alive();
    void on_kept_alive(Response& response);
    // These two return true if the end is closed afterwards.
    bool close_if_ended(const Response& response);
    bool close_if_hung_up();
    void close_locally();

    TunnelLoop& loop_;
    const Side side_;
    const std::string region_, key_;
    drover::http::Stream socket_;
    std::function<void()> on_closed_;  // null once closed
    std::string outgoing_, incoming_;
    uint64_t sent_ = 0, received_ = 0;
    bool socket_ended_ = false;  // it has no more bytes to send
};

}  // namespace drover::api
