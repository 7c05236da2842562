// SPDX-License-Identifier: Apache-2.0
// Where the agent's work is done: on strands, which run one job after the other on any thread of the
// io_context.
#pragma once
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/strand.hpp>

namespace drover::agent {

using Strand = boost::asio::strand<boost::asio::io_context::executor_type>;

// Runs the job later on a strand, an io_context or a pool, never inside this call. Asio's own function would
// be compiled anew for each lambda.
template <class Executor>
void run_on(Executor&& where, std::function<void()> job) {
    boost::asio::post(where, std::move(job));
}

// A callback for any thread: runs f(owner, arguments...) on the owner's strand, unless the owner is gone by
// then.
template <class Owner, class F>
auto callback_on(const Strand& strand, std::weak_ptr<Owner> weak, F f) {
    return [strand, weak = std::move(weak), f = std::move(f)](auto&&... arguments) mutable {
        run_on(strand, [weak, f, ... values = std::forward<decltype(arguments)>(arguments)]() mutable {
            if (const auto owner = weak.lock()) f(*owner, std::move(values)...);
        });
    };
}

// The way back to a strand for answers from outside of the agent, which may come when it is gone and its
// io_context with it. Whoever asks closes it in the end; only this goes into the callbacks, never the strand
// itself.
class WayBack {
 public:
    explicit WayBack(Strand strand) : strand_(std::move(strand)) {}
    void run(std::function<void()> job) {
        const std::lock_guard lock(mutex_);
        if (strand_) run_on(*strand_, std::move(job));
    }
    void close() {
        const std::lock_guard lock(mutex_);
        strand_.reset();
    }

 private:
    std::mutex mutex_;
    std::optional<Strand> strand_;
};

}  // namespace drover::agent
