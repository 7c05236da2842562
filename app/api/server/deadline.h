// SPDX-License-Identifier: Apache-2.0
// A connection's timeout. The deadline moves several times per request, so the timer is reset only if it
// would fire too late, and rechecks the deadline when it fires. Used on the session's strand.
#pragma once
#include <chrono>
#include <functional>
#include <memory>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/steady_timer.hpp>

namespace drover::api {

class Deadline {
 public:
    explicit Deadline(const boost::asio::any_io_executor& on) : timer_(on) {}

    // Sets the callback `late`, which runs when the deadline passes if `owner` is still alive. Call this
    // before any other method.
    void belongs_to(std::weak_ptr<void> owner, std::function<void()> late) {
        owner_ = std::move(owner);
        late_ = std::move(late);
    }
    void arm(int64_t ms) {
        at_ = std::chrono::steady_clock::now() + std::chrono::milliseconds(ms);
        if (at_ < alarm_) set_timer();
    }
    void disarm() { at_ = Time::max(); }
    void stop() { timer_.cancel(); }
    boost::asio::any_io_executor get_executor() { return timer_.get_executor(); }
    // Runs `job` on the strand after a delay, unless the result is destroyed first. Thread-safe.
    std::shared_ptr<void> start_timer(int64_t ms, std::function<void()> job) {
        auto timer =
            std::make_shared<boost::asio::steady_timer>(get_executor(), std::chrono::milliseconds(ms));
        timer->async_wait([job = std::move(job)](boost::system::error_code error) {
            if (!error) job();
        });
        return timer;
    }

 private:
    using Time = std::chrono::steady_clock::time_point;

    void set_timer() {
        alarm_ = at_;
        timer_.expires_at(alarm_);
        timer_.async_wait([this, owner = owner_](boost::system::error_code error) {
            const auto alive = owner.lock();
            if (error || !alive) return;
            alarm_ = Time::max();
            if (at_ <= std::chrono::steady_clock::now()) return late_();
            if (at_ != Time::max()) set_timer();
        });
    }

    boost::asio::steady_timer timer_;
    std::weak_ptr<void> owner_;
    std::function<void()> late_;
    Time at_ = Time::max();
    Time alarm_ = Time::max();  // when the timer fires
};

}  // namespace drover::api
