// SPDX-License-Identifier: Apache-2.0
#include "api/tunnel/tunnel_loop.h"

#include <boost/asio/post.hpp>

#include "base/contain.h"

namespace drover::api {

bool TunnelLoop::Inbox::post(std::function<void()> job) {
    const std::lock_guard lock(mutex);
    if (io == nullptr) return false;
    boost::asio::post(*io, std::move(job));
    return true;
}

TunnelLoop::TunnelLoop(ports::ClusterPort& cluster) : cluster_(cluster) {
    inbox_->io = &io_;
    thread_ = std::thread([this] {
        while (!contain("a tunnel", [this] { io_.run(); })) continue;
    });
}

// NOLINTNEXTLINE(bugprone-exception-escape): Asio throws here only if memory runs out
TunnelLoop::~TunnelLoop() {
    stop([] {});
}

void TunnelLoop::stop(std::function<void()> last) {
    {
        const std::lock_guard lock(inbox_->mutex);
        if (std::exchange(inbox_->io, nullptr) == nullptr) return;
    }
    boost::asio::post(io_, std::move(last));
    work_.reset();
    thread_.join();
}

}  // namespace drover::api
