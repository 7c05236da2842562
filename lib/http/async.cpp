// SPDX-License-Identifier: Apache-2.0
#include "http/async.h"

#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/clock.h"
#include "http/exchange_machine.h"

namespace drover::http {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;

constexpr int64_t kRetryNs = 100 * kMillisecond;  // retry delay if epoll cannot register the descriptor

// A state machine and its completion callback.
class Work {
 public:
    virtual ~Work() = default;
    virtual std::optional<Wait> step() = 0;  // returns nullopt when done, after setting `complete`
    std::function<void()> complete;
};

// Runs the steps of a `Work` object on an executor. The Runner keeps itself alive until the work has
// finished.
class Runner : public std::enable_shared_from_this<Runner> {
 public:
    Runner(const asio::any_io_executor& on, std::unique_ptr<Work> work)
        : work_(std::move(work)), on_(on), socket_(on), timer_(on) {}
    ~Runner() { release_socket(); }

    void start() {
        asio::post(on_, [self = shared_from_this()] { self->go(); });
    }

 private:
    // Detaches the descriptor from Asio without closing it. work_ owns it, and may close it in any step().
    void release_socket() {
        if (socket_.is_open()) socket_.release();
    }

    void go() {
        if (!work_) return;
        release_socket();
        const auto wait = work_->step();
        if (!wait) {
            timer_.cancel();
            const auto complete = std::move(work_->complete);
            // Destroy the work before calling back, because the callback may destroy the Canceller that it
            // uses.
            work_.reset();
            return complete();
        }
        wake_at(wait->until);
        error_code error;
        socket_.assign(wait->fd, error);
        if (error) return wake_at(mono_now() + kRetryNs);

        socket_.async_wait(asio::posix::stream_descriptor::wait_read,
                           [self = shared_from_this()](error_code aborted) {
                               if (!aborted) self->go();
                           });
    }

    // Schedules go() to run no later than `time`. Most steps have the same deadline, so the timer is only
    // reset for an earlier one.
    void wake_at(int64_t time) {
        if (time >= wake_at_) return;
        wake_at_ = time;
        timer_.expires_at(std::chrono::steady_clock::time_point(std::chrono::nanoseconds(time)));
        timer_.async_wait([self = shared_from_this()](error_code aborted) {
            if (aborted) return;
            self->wake_at_ = kForever;
            self->go();
        });
    }

    std::unique_ptr<Work> work_;
    const asio::any_io_executor on_;
    asio::posix::stream_descriptor socket_;
    asio::steady_timer timer_;
    int64_t wake_at_ = kForever;
};

class Call final : public Work {
 public:
    Call(const Client& client, AsyncRequest what, std::function<void(Result<Response>)> done)
        : deadline_(mono_now() + what.timeout_ns),
          bytes_max_(what.body_bytes_max),
          oversized_(what.oversized),
          machine_(client.state(), std::move(what.request), deadline_),
          done_(std::move(done)) {}

    std::optional<Wait> step() override {
        if (reading_) return read();
        auto wait = machine_.advance();
        if (!wait) return end(std::move(wait).error());
        reading_ = !*wait;
        return reading_ ? read() : *wait;
    }

 private:
    std::optional<Wait> read() {
        for (;;) {
            auto piece = machine_.read_now();
            if (!piece) return end(std::move(piece).error());
            if (!*piece && mono_now() < deadline_) return machine_.input(deadline_);
            if (!*piece) return end(to_error({Cause::Timeout}));
            if ((*piece)->empty()) break;
            body_ += **piece;
            if (body_.size() <= bytes_max_) continue;
            if (oversized_ == OversizedBody::Reject)
                return end(
                    make_error(Code::ResourceExhausted, "the response has more than {} bytes", bytes_max_));
            body_.resize(bytes_max_);
            break;
        }
        Response response = machine_.head();
        response.body = std::move(body_);
        return end(std::move(response));
    }

    std::optional<Wait> end(Result<Response> result) {
        complete = [done = std::move(done_), result = std::move(result)] { done(result); };
        return std::nullopt;
    }

    const int64_t deadline_;
    const uint64_t bytes_max_;
    const OversizedBody oversized_;
    ExchangeMachine machine_;
    std::function<void(Result<Response>)> done_;
    std::string body_;
    bool reading_ = false;
};

class Connect final : public Work {
 public:
    Connect(std::unique_ptr<Channel> channel, std::function<void(Status)> done)
        : channel_(std::move(channel)), done_(std::move(done)) {}

    std::optional<Wait> step() override {
        auto wait = channel_->connect();
        if (wait && *wait) return *wait;
        complete = [done = std::move(done_), result = wait ? Status() : Status(std::move(wait).error())] {
            done(result);
        };
        return std::nullopt;
    }

 private:
    const std::unique_ptr<Channel> channel_;
    std::function<void(Status)> done_;
};

}  // namespace

void async_call(const asio::any_io_executor& on, const Client& client, AsyncRequest what,
                std::function<void(Result<Response>)> done) {
    std::make_shared<Runner>(on, std::make_unique<Call>(client, std::move(what), std::move(done)))->start();
}

void async_connect(const asio::any_io_executor& on, const std::string& host, uint16_t port,
                   int64_t timeout_ns, Canceller* canceller, std::function<void(Status)> done) {
    static const auto client = std::make_shared<ClientState>(ClientOptions{.connect_ns = kHour});
    Url to;
    to.host = host;
    to.port = port;
    auto channel = std::make_unique<Channel>(
        client, std::move(to), Channel::Options{.deadline = mono_now() + timeout_ns, .canceller = canceller});
    std::make_shared<Runner>(on, std::make_unique<Connect>(std::move(channel), std::move(done)))->start();
}

}  // namespace drover::http
