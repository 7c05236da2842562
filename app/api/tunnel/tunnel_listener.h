// SPDX-License-Identifier: Apache-2.0
// Accepts the reverse tunnels to this node, with one blocking call to the leader. Used only on the
// TunnelLoop.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "api/tunnel/tunnel_end.h"
#include "base/backoff.h"

namespace drover::api {

class TunnelListener : public std::enable_shared_from_this<TunnelListener> {
 public:
    // `serve` receives a socket for each tunnel, and must not block.
    TunnelListener(TunnelLoop& loop, std::string node_id, std::string secret_id,
                   std::function<void(UniqueFd)> serve);

    void start() { listen(); }
    void stop();  // also closes the tunnels

 private:
    void listen();
    void on_response(Result<cluster::TunnelListenResponse>& response);
    void retry_after(const Error& error);
    Status accept(const std::string& key);

    TunnelLoop& loop_;
    const std::string node_id_, secret_id_;
    const std::function<void(UniqueFd)> serve_;
    const std::shared_ptr<ports::CancelToken> stopped_ = std::make_shared<ports::CancelToken>();
    boost::asio::steady_timer retry_;
    Backoff backoff_;
    std::minstd_rand random_{std::random_device{}()};
    int64_t called_at_ = 0;
    std::map<std::string, std::shared_ptr<TunnelEnd>> ends_;  // by key
    // The keys in the last response. The next call lists them even if their ends are closed, because the
    // leader would otherwise offer them again.
    std::vector<std::string> offered_;
};

}  // namespace drover::api
