// SPDX-License-Identifier: Apache-2.0
#include "agent/services/script.h"

#include "base/clock.h"
#include "ports/exec_session.h"

namespace drover::agent {

constexpr size_t kScriptOutputBytesMax = 4096;

Script::Script(const Strand& strand, std::unique_ptr<ports::ExecSession> session)
    : way_back_(std::make_shared<WayBack>(strand)), timer_(strand), session_(std::move(session)) {}

Script::~Script() {
    way_back_->close();
    if (session_) session_->cancel();
}

void Script::close_stdin() {
    session_->write({.stdin_bytes = {}, .stdin_closed = true, .size = {}}, [](const Status&) {});
}

void Script::start(int64_t timeout_ns, std::function<void(Result<int>)> done) {
    done_ = std::move(done);
    timer_.expires_after(std::chrono::nanoseconds(timeout_ns));
    timer_.async_wait([weak = weak_from_this(), timeout_ns](const boost::system::error_code& error) {
        if (const auto self = weak.lock(); self && !error)
            self->end(make_error(Code::DeadlineExceeded, "timed out after {}", format_duration(timeout_ns)));
    });
    read();
}

void Script::read() {
    session_->read([weak = weak_from_this(), way = way_back_](Result<ports::ExecOutput> output) {
        way->run([weak, output = std::move(output)] {
            const auto self = weak.lock();
            if (!self || !self->done_) return;
            if (!output) return self->end(output.error());
            for (const auto* bytes : {&output->stdout_bytes, &output->stderr_bytes})
                self->output_.append(*bytes, 0, kScriptOutputBytesMax - self->output_.size());
            if (output->exit_code) return self->end(*output->exit_code);
            self->read();
        });
    });
}

void Script::end(Result<int> result) {
    if (!done_) return;
    timer_.cancel();
    std::exchange(session_, nullptr)->cancel();
    std::exchange(done_, nullptr)(std::move(result));
}

}  // namespace drover::agent
