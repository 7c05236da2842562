// SPDX-License-Identifier: Apache-2.0
#include "api/tunnel/tunnel_listener.h"

#include "base/log.h"
#include "ports/tunnel_limits.h"

namespace drover::api {
namespace {

constexpr int64_t kListenWaitNs = 5 * kMinute;
constexpr int64_t kListenRetryFirstNs = 100 * kMillisecond;
// A node that is waiting to retry must still accept a tunnel in time.
constexpr int64_t kListenRetryMaxNs = ports::kTunnelAcceptNs - kSecond;
constexpr int64_t kOlderServerRetryNs = kMinute;

}  // namespace

TunnelListener::TunnelListener(TunnelLoop& loop, std::string node_id, std::string secret_id,
                               std::function<void(UniqueFd)> serve)
    : loop_(loop),
      node_id_(std::move(node_id)),
      secret_id_(std::move(secret_id)),
      serve_(std::move(serve)),
      retry_(loop.executor()),
      backoff_(kListenRetryFirstNs, kListenRetryMaxNs) {}

void TunnelListener::stop() {
    stopped_->cancel();
    retry_.cancel();
    for (const auto& [key, end] : std::exchange(ends_, {})) end->close();
}

void TunnelListener::listen() {
    if (stopped_->cancelled()) return;
    cluster::TunnelListenRequest request;
    request.mutable_query()->set_min_index(1);
    request.mutable_query()->set_max_wait_ns(with_jitter(kListenWaitNs, random_()));
    request.set_node_id(node_id_);
    request.set_secret_id(secret_id_);
    for (const auto& key : offered_)
        if (!ends_.contains(key)) request.add_keys(key);
    for (const auto& [key, end] : ends_) request.add_keys(key);
    called_at_ = mono_now();
    loop_.call("Tunnels.Listen", std::move(request), weak_from_this(), &TunnelListener::on_response,
               stopped_);
}

void TunnelListener::on_response(Result<cluster::TunnelListenResponse>& response) {
    if (stopped_->cancelled()) return;
    if (!response) return retry_after(response.error());
    backoff_.reset();
    offered_.assign(response->keys().begin(), response->keys().end());
    for (const auto& key : offered_)
        if (const auto accepted = accept(key); !accepted)
            log::warn("http.tunnel", "cannot accept a tunnel", {{"error", accepted.error().message()}});
    listen();
}

// Heartbeats already report a lost connection, and most nodes never need a tunnel, so this logs no warning.
void TunnelListener::retry_after(const Error& error) {
    log::debug("http.tunnel", "cannot listen for tunnels", {{"error", error.message()}});
    if (mono_now() - called_at_ > kListenRetryMaxNs) backoff_.reset();
    const int64_t delay = error.code() == Code::Unimplemented ? with_jitter(kOlderServerRetryNs, random_())
                                                              : backoff_.next(random_());
    retry_.expires_after(std::chrono::nanoseconds(delay));
    retry_.async_wait(
        [self = shared_from_this()](boost::system::error_code /*cancelled*/) { self->listen(); });
}

Status TunnelListener::accept(const std::string& key) {
    if (ends_.contains(key)) return {};
    DROVER_TRY(auto sockets, SocketPair::create());
    const auto end =
        std::make_shared<TunnelEnd>(loop_, TunnelEnd::Side::Node, "", key, std::move(sockets.tunnel_side));
    ends_.emplace(key, end);
    end->start([this, key] { ends_.erase(key); });
    serve_(std::move(sockets.http_side));
    return {};
}

}  // namespace drover::api
