// SPDX-License-Identifier: Apache-2.0
#include "http/client_state.h"

#include <poll.h>

#include "http/wait.h"

namespace drover::http {

Result<std::shared_ptr<TlsContext>> ClientState::tls() {
    std::lock_guard lock(mutex_);
    auto pems = options.tls.identity ? options.tls.identity->pems() : nullptr;
    if (!tls_ || pems != pems_) {
        DROVER_TRY(tls_, TlsContext::create(options.tls));
        pems_ = std::move(pems);
    }
    return tls_;
}

Connection ClientState::take_idle(const std::string& route) {
    std::lock_guard lock(mutex_);
    for (size_t at = idle_.size(); at-- > 0;) {
        if (idle_[at].route != route) continue;
        Connection connection = std::move(idle_[at].connection);
        idle_.erase(idle_.begin() + static_cast<ptrdiff_t>(at));
        // Skip an idle connection that is readable, because that means the server is closing it.
        if (!is_ready(connection.fd(), POLLIN)) return connection;
    }
    return {};
}

void ClientState::keep_idle(std::string route, Connection connection) {
    connection.set_canceller(nullptr);
    std::lock_guard lock(mutex_);
    if (idle_.size() == kIdleConnectionsMax) idle_.erase(idle_.begin());
    idle_.push_back({std::move(route), std::move(connection)});
}

}  // namespace drover::http
