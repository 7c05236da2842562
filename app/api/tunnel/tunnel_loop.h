// SPDX-License-Identifier: Apache-2.0
// The thread on which an agent's reverse tunnels run, and through which they call the servers. Thread-safe.
#pragma once
#include <functional>
#include <memory>
#include <mutex>
#include <thread>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include "ports/cluster_port.h"

namespace drover::api {

class TunnelLoop {
 public:
    explicit TunnelLoop(ports::ClusterPort& cluster);
    // NOLINTNEXTLINE(bugprone-exception-escape): Asio throws here only if memory runs out
    ~TunnelLoop();

    ports::ClusterPort& cluster() const { return cluster_; }
    boost::asio::io_context::executor_type executor() { return io_.get_executor(); }
    // Returns false, and drops the job, after stop().
    bool post(std::function<void()> job) { return inbox_->post(std::move(job)); }
    // Runs `last`, which must close all sockets and timers of the loop, and waits for the thread. Responses
    // that arrive later are dropped. Only the first call has an effect.
    void stop(std::function<void()> last);

    // Calls an RPC, and passes the result to `then` on the loop if `owner` still exists.
    template <class Request, class Owner, class Response>
    void call(std::string_view method, Request request, std::weak_ptr<Owner> owner,
              void (Owner::*then)(Result<Response>&), std::shared_ptr<ports::CancelToken> cancel = nullptr) {
        auto done = [inbox = inbox_, owner = std::move(owner), then](Result<Response> response) {
            inbox->post([owner, then, result = std::move(response)]() mutable {
                if (const auto alive = owner.lock()) (alive.get()->*then)(result);
            });
        };
        ports::call<Response>(cluster_, method, std::move(request), std::move(done), std::move(cancel));
    }

 private:
    // Shared with the calls in progress, which can outlive the loop.
    struct Inbox {
        bool post(std::function<void()> job);
        std::mutex mutex;
        boost::asio::io_context* io = nullptr;  // null after stop()
    };

    ports::ClusterPort& cluster_;
    boost::asio::io_context io_{1};
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{io_.get_executor()};
    const std::shared_ptr<Inbox> inbox_ = std::make_shared<Inbox>();
    std::thread thread_;
};

}  // namespace drover::api
