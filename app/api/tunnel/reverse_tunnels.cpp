// SPDX-License-Identifier: Apache-2.0
#include "api/tunnel/reverse_tunnels.h"

#include <atomic>
#include <future>

#include "api/tunnel/tunnel_listener.h"

namespace drover::api {
namespace {

Error tunnels_stopped() {
    return {Code::Cancelled, "this agent is shutting down"};
}

}  // namespace

struct ReverseTunnels::Impl {
    explicit Impl(ports::ClusterPort& cluster) : loop(cluster) {}

    // Unlike ports::call_sync, this returns soon after stop().
    Result<cluster::TunnelOpenResponse> call_open(const cluster::TunnelOpenRequest& request) {
        constexpr std::chrono::milliseconds kStopCheckInterval{100};
        using Response = Result<cluster::TunnelOpenResponse>;
        const auto promise = std::make_shared<std::promise<Response>>();
        auto future = promise->get_future();
        ports::call<cluster::TunnelOpenResponse>(
            loop.cluster(), "Tunnels.Open", request,
            [promise](Response response) { promise->set_value(std::move(response)); });
        while (future.wait_for(kStopCheckInterval) != std::future_status::ready)
            if (stopped) return tunnels_stopped();
        return future.get();
    }

    TunnelLoop loop;
    std::atomic<bool> stopped{false};
    // These two are used only on the loop.
    std::shared_ptr<TunnelListener> listener;
    std::map<std::string, std::shared_ptr<TunnelEnd>> opened;  // by key
};

ReverseTunnels::ReverseTunnels(ports::ClusterPort& cluster) : impl_(std::make_unique<Impl>(cluster)) {}

// NOLINTNEXTLINE(bugprone-exception-escape): Asio throws here only if memory runs out
ReverseTunnels::~ReverseTunnels() {
    stop();
}

void ReverseTunnels::listen(const std::string& node_id, const std::string& secret_id,
                            const std::function<void(UniqueFd)>& serve) {
    impl_->loop.post([this, node_id, secret_id, serve] {
        impl_->listener = std::make_shared<TunnelListener>(impl_->loop, node_id, secret_id, serve);
        impl_->listener->start();
    });
}

Result<UniqueFd> ReverseTunnels::open(const cluster::TunnelOpenRequest& request) {
    DROVER_TRY(auto sockets, SocketPair::create());
    auto response = impl_->call_open(request);
    if (!response && response.error().code() == Code::Unimplemented)
        return Error(Code::Unimplemented,
                     "a server is too old for tunnels. Upgrade the servers, or open the node's HTTP port");
    if (!response) return std::move(response).error();
    const auto socket = std::make_shared<UniqueFd>(std::move(sockets.tunnel_side));
    const bool posted =
        impl_->loop.post([this, socket, region = request.query().region(), key = response->key()] {
            const auto end = std::make_shared<TunnelEnd>(impl_->loop, TunnelEnd::Side::Caller, region, key,
                                                         std::move(*socket));
            impl_->opened.emplace(key, end);
            end->start([this, key] { impl_->opened.erase(key); });
        });
    if (!posted) return tunnels_stopped();
    return std::move(sockets.http_side);
}

void ReverseTunnels::stop() {
    impl_->stopped = true;
    impl_->loop.stop([this] {
        if (const auto listener = std::exchange(impl_->listener, nullptr)) listener->stop();
        for (const auto& [key, end] : std::exchange(impl_->opened, {})) end->close();
    });
}

}  // namespace drover::api
