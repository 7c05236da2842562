// SPDX-License-Identifier: Apache-2.0
// Ties a TunnelRelay to its server: runs its timeouts, and ends its calls when the server loses leadership or
// stops. Thread-safe.
#pragma once
#include <atomic>

#include "server-lite/endpoints/node/tunnel_relay.h"

namespace drover::server {

class Endpoints;

class TunnelSupervisor {
 public:
    // Both must live until the server's timers and pools have stopped.
    TunnelSupervisor(Endpoints& endpoints, TunnelRelay& relay) : endpoints_(endpoints), relay_(relay) {}

    // Call this after adding a listener or a tunnel to the relay.
    void ensure_running();

 private:
    void schedule_sweep();
    void sweep();
    void watch_shutdown();

    Endpoints& endpoints_;
    TunnelRelay& relay_;
    std::atomic<bool> sweep_scheduled_{false}, watching_shutdown_{false};
};

}  // namespace drover::server
