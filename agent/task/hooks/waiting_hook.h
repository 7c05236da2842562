// SPDX-License-Identifier: Apache-2.0
// A hook whose prestart() repeats an attempt until it succeeds or the task is stopped.
#pragma once
#include <boost/asio/steady_timer.hpp>

#include "agent/task/events.h"
#include "agent/task/hooks/hook.h"
#include "base/clock.h"
#include "proto/model/model.pb.h"

namespace drover::agent {

class WaitingHook : public LifecycleHook, public std::enable_shared_from_this<WaitingHook> {
 public:
    explicit WaitingHook(TaskControl& control) : control_(control), timer_(control.strand()) {}

    void prestart(Done done) final {
        done_ = std::move(done);
        reason_.clear();
        attempt();
    }
    void cancel() final {
        if (done_) finish(Error(Code::Aborted, "cancelled by a stop request"));
    }

 protected:
    // Must lead to finish() or retry().
    virtual void attempt() = 0;
    // Shows a new reason for waiting, or the end of the wait as "".
    virtual void report_wait(const std::string& reason) { control_.await_node(reason); }

    TaskControl& control() const { return control_; }

    // Returns a callback for any thread, which calls `f` on the strand unless the prestart has ended.
    template <class F>
    auto on_strand(F f) {
        return callback_on(control_.strand(), weak_from_this(),
                           [f = std::move(f), run = run_](WaitingHook& self, const auto& result) {
                               if (run == self.run_) f(result);
                           });
    }

    void finish(Status status) {
        ++run_;
        const auto done = std::exchange(done_, nullptr);
        if (status && !reason_.empty()) report_wait("");
        done(std::move(status));
    }

    // Shows a new reason as an event.
    void retry(const std::string& reason) {
        timer_.expires_after(std::chrono::seconds(1));
        timer_.async_wait([weak = weak_from_this(), run = run_](const boost::system::error_code& cancelled) {
            if (const auto self = weak.lock(); self && !cancelled && run == self->run_) self->attempt();
        });
        if (std::exchange(reason_, reason) != reason) report_wait(reason);
    }

 private:
    TaskControl& control_;
    boost::asio::steady_timer timer_;
    Done done_;
    uint64_t run_ = 0;
    std::string reason_;
};

}  // namespace drover::agent
