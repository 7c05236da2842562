// SPDX-License-Identifier: Apache-2.0
// Helpers for implementing ports::ExecSession on a strand.
#pragma once
#include <atomic>
#include <memory>
#include <optional>
#include <utility>

#include <boost/asio/post.hpp>

#include "ports/exec_session.h"

namespace drover::agent {

// Delivers a session's final output to its reader. The output and the read request may arrive in either
// order. An error becomes a message on stderr and exit code 1.
class SessionEnd {
 public:
    using Reader = std::function<void(Result<ports::ExecOutput>)>;

    bool reached() const { return last_.has_value(); }
    void set(const Status& status) {
        settle(ports::ExecOutput{.stderr_bytes = status ? "" : status.error().message(),
                                 .exit_code = status ? 0 : 1});
    }
    void cancel() { settle(Error(Code::Cancelled, "cancelled")); }
    void await(Reader reader) {
        reader_ = std::move(reader);
        deliver();
    }

 private:
    void settle(Result<ports::ExecOutput> last) {
        if (!last_) last_ = std::move(last);
        deliver();
    }
    void deliver() {
        if (!last_ || !reader_) return;
        std::exchange(reader_,
                      nullptr)(std::exchange(*last_, Error(Code::OutOfRange, "the session has ended")));
    }

    std::optional<Result<ports::ExecOutput>> last_;
    Reader reader_;
};

// Wraps `shared` in a thread-safe ExecSession, which posts read(), write() and cancel() to `Work::strand`.
template <class Work>
std::unique_ptr<ports::ExecSession> session_of(std::shared_ptr<Work> shared) {
    class Handle final : public ports::ExecSession {
     public:
        explicit Handle(std::shared_ptr<Work> work) : work_(std::move(work)) {}
        ~Handle() override {
            if (!cancelled_) Handle::cancel();
        }
        void read(SessionEnd::Reader done) override {
            boost::asio::post(work_->strand, [work = work_, done = std::move(done)] { work->read(done); });
        }
        void write(ports::ExecInput input, std::function<void(Status)> done) override {
            boost::asio::post(work_->strand,
                              [work = work_, input = std::move(input), done = std::move(done)]() mutable {
                                  work->write(std::move(input), std::move(done));
                              });
        }
        void cancel() override {
            cancelled_ = true;
            boost::asio::post(work_->strand, [work = work_] { work->cancel(); });
        }

     private:
        const std::shared_ptr<Work> work_;
        std::atomic<bool> cancelled_ = false;
    };
    return std::make_unique<Handle>(std::move(shared));
}

}  // namespace drover::agent
