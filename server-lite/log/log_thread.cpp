// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/log_thread.h"

#include <utility>

#include "base/clock.h"
#include "server-lite/runtime/shutdown_error.h"

namespace drover::server {
namespace {

constexpr int64_t kLogStallNs = 10 * kSecond;

}  // namespace

void LogThread::start(std::function<int64_t()> turn, std::function<void()> end) {
    thread_->post([this, turn = std::move(turn), end = std::move(end)] {
        run(turn);
        end();
    });
}

bool LogThread::stop() {
    {
        const std::lock_guard lock(mutex_);
        if (std::exchange(stopping_, true)) return false;
    }
    wake_.notify_all();
    not_full_.notify_all();
    thread_->stop();
    return true;
}

void LogThread::run(const std::function<int64_t()>& turn) {
    std::unique_lock lock(mutex_);
    while (!stopping_) {
        auto events = std::exchange(events_, {});
        lock.unlock();
        not_full_.notify_all();
        busy_since_ = runtime_.mono_now();
        for (auto& event : events) event();
        const int64_t rest = failure_ ? kNoDeadline : turn();
        events.clear();  // frees captured objects, whose release a caller may be waiting for
        busy_since_ = 0;
        lock.lock();
        runtime_.wait(
            wake_, lock, [this] { return stopping_ || !events_.empty(); }, rest);
    }
    auto events = std::exchange(events_, {});
    lock.unlock();
    fail(shutdown_error());
    for (auto& event : events) event();
}

void LogThread::report_stall(raft::Standing& standing) const {
    const int64_t since = busy_since_;
    if (since == 0) return;
    if (const int64_t busy = runtime_.mono_now() - since; busy > kLogStallNs)
        standing.failure =
            fmt::format("the server's log has been blocked for {}s: check its storage", busy / kSecond);
}

void LogThread::request(Done done, std::function<void(Done done)> event) {
    std::unique_lock lock(mutex_);
    if (stopping_ || events_.size() >= kEventsMax) {
        const Error why =
            stopping_ ? shutdown_error() : Error(Code::ResourceExhausted, "too many requests are waiting");
        lock.unlock();
        return done(why);
    }
    events_.emplace_back([this, done = std::move(done), event = std::move(event)] {
        failure_ ? done(*failure_) : event(done);
    });
    lock.unlock();  // so that the woken thread does not block on the mutex
    wake_.notify_one();
}

bool LogThread::post(std::function<void()> event, size_t most) {
    {
        const std::lock_guard lock(mutex_);
        if (stopping_ || events_.size() >= most) return false;
        events_.push_back(std::move(event));
    }
    wake_.notify_one();
    return true;
}

bool LogThread::post_blocking(std::function<void()> event, size_t most) {
    std::unique_lock lock(mutex_);
    not_full_.wait(lock, [&] { return stopping_ || events_.size() < most; });
    if (stopping_) return false;
    events_.push_back(std::move(event));
    wake_.notify_one();
    return true;
}

}  // namespace drover::server
