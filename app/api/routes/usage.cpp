// SPDX-License-Identifier: Apache-2.0
// /v1/client/allocation/:id/stats/stream: the /stats response as one JSON line per second, for live graphs.
// Each client occupies a thread of the stream pool.
#include <condition_variable>
#include <mutex>

#include "api/routes/proxy.h"
#include "api/server/context.h"
#include "api/server/router.h"
#include "ports/node_port.h"

namespace drover::api {
namespace {

// Sleeps between samples, and wakes early when the client disconnects.
class SamplePause {
 public:
    bool wait() {
        std::unique_lock lock(mutex_);
        return !woken_.wait_for(lock, std::chrono::seconds(1), [this] { return ended_; });
    }
    void end() {
        const std::lock_guard lock(mutex_);
        ended_ = true;
        woken_.notify_all();
    }

 private:
    std::mutex mutex_;
    std::condition_variable woken_;
    bool ended_ = false;
};

void send_samples(const ExchangePtr& exchange, ports::NodePort& node) {
    const auto task = exchange->request.param_or("task", "");
    auto sample = node.alloc_stats(exchange->args[0], task);
    if (!sample) return exchange->fail(sample.error());
    const auto body = exchange->stream("application/json");
    if (!body) return;
    const auto pause = std::make_shared<SamplePause>();
    exchange->cancel->on_cancel([pause] { pause->end(); });
    while (sample) {
        if (!body->write(model::json::encode(*sample) + "\n") || !pause->wait()) return body->abort();
        sample = node.alloc_stats(exchange->args[0], task);
    }
    body->finish();
}

void stream_usage(const ExchangePtr& exchange) {
    auto* node = exchange->services.options.node;
    if (!node || !node->has_alloc(exchange->args[0])) return forward_to_alloc(exchange, exchange->args[0]);
    exchange->run_stream([exchange, node] { send_samples(exchange, *node); });
}

constexpr Route kUsageRoutes[] = {{"GET", "/v1/client/allocation/*/stats/stream", stream_usage, "read-job"}};

}  // namespace

std::span<const Route> usage_routes() {
    return kUsageRoutes;
}

}  // namespace drover::api
