// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/control.h"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

#include "drivers/microvm/guest_output.h"
#include "drivers/microvm/system.h"
#include "drover/call.h"
#include "drover/exec_process.h"

namespace drover::microvm {
namespace {

// One command. receive() and the senders of input run on different threads.
class ExecSession {
 public:
    // `output` takes each Stdout and Stderr frame. `check` is called at least twice a second.
    using Output = std::function<Status(Message, std::string_view)>;
    using Check = std::function<Status()>;

    explicit ExecSession(const UniqueFd& relay) : socket_(relay.get()) {}

    Status start(const sdk::ExecRequest& request) {
        if (request.command.empty()) return Error(Code::InvalidArgument, "command: must not be empty");
        for (const std::string& word : request.command)
            if (word.size() >= kWordBytesMax)
                return make_error(Code::InvalidArgument, "command: expected arguments of less than {} bytes",
                                  kWordBytesMax);
        for (const std::string& word : request.command) send(Message::Arg, word);
        send(Message::Run, pack(uint32_t{request.tty}));
        return {};
    }

    void send(Message type, std::string_view payload = {}) {
        const std::lock_guard lock(mutex_);
        append_frame(queued_, type, 0, payload);
        flush();
    }

    // Blocks while the window is full.
    void send_input(std::string_view bytes) {
        for (size_t at = 0; at < bytes.size(); at += kChunkBytes) {
            const std::string_view chunk = bytes.substr(at, kChunkBytes);
            std::unique_lock lock(mutex_);
            changed_.wait(lock, [&] {
                return closed_ || std::max(unacknowledged_, queued_.size()) + chunk.size() <= kWindowBytes;
            });
            if (closed_) return;
            unacknowledged_ += chunk.size();
            lock.unlock();
            send(Message::Stdin, chunk);
        }
    }

    Result<sdk::ExitResult> receive(const Output& output, const Check& check) {
        FrameReader reader;
        for (char buffer[kChunkBytes]; !reader.oversized();) {
            DROVER_CHECK(check());
            if (!wait_for_frames()) continue;
            const ssize_t size = ::recv(socket_, buffer, sizeof buffer, 0);
            if (size <= 0) break;
            reader.feed({buffer, static_cast<size_t>(size)});
            while (auto frame = reader.next()) {
                if (frame->type == Message::Exit) return exit_of(frame->payload);
                if (frame->type == Message::Ack) acknowledge(take<uint32_t>(frame->payload).value_or(0));
                if (frame->type != Message::Stdout && frame->type != Message::Stderr) continue;
                DROVER_CHECK(output(frame->type, frame->payload));
                consumed_ += static_cast<uint32_t>(frame->payload.size());
            }
        }
        return Error(Code::FailedPrecondition, "the task ended before the command did");
    }

    void close() {
        const std::lock_guard lock(mutex_);
        closed_ = true;
        ::shutdown(socket_, SHUT_RDWR);
        changed_.notify_all();
    }

 private:
    static Result<sdk::ExitResult> exit_of(std::string_view payload) {
        DROVER_TRY(sdk::ExitResult exit, parse_exit(payload));
        if (!exit.error.empty()) return Error(Code::Unknown, exit.error);
        return exit;
    }

    // Never blocks, so that a guest which does not read cannot outlast a timeout.
    void flush() {
        const ssize_t sent = ::send(socket_, queued_.data(), queued_.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
        queued_.erase(0, sent >= 0 ? static_cast<size_t>(sent) : errno == EAGAIN ? 0 : queued_.size());
        changed_.notify_all();
    }

    bool wait_for_frames() {
        std::unique_lock lock(mutex_);
        if (consumed_ > 0 && queued_.size() <= 2 * kWindowBytes)
            append_frame(queued_, Message::Ack, 0, pack(std::exchange(consumed_, 0)));
        if (!queued_.empty()) flush();
        pollfd item{socket_, static_cast<short>(queued_.empty() ? POLLIN : POLLIN | POLLOUT), 0};
        lock.unlock();
        return ::poll(&item, 1, 100) > 0 && item.revents != POLLOUT;
    }

    void acknowledge(size_t bytes) {
        const std::lock_guard lock(mutex_);
        unacknowledged_ -= std::min(unacknowledged_, bytes);
        changed_.notify_all();
    }

    const int socket_;
    uint32_t consumed_ = 0;  // output that is not yet acknowledged
    std::mutex mutex_;
    std::condition_variable changed_;
    std::string queued_;
    size_t unacknowledged_ = 0;  // input
    bool closed_ = false;
};

void forward_input(sdk::ExecStream& stream, ExecSession& session) {
    const auto cells = [](int32_t count) { return static_cast<uint16_t>(std::clamp(count, 0, 0xffff)); };
    for (;;) {
        const sdk::ExecInput input = stream.read();
        if (const auto* data = std::get_if<sdk::ExecStdin>(&input))
            session.send_input(data->bytes);
        else if (const auto* size = std::get_if<sdk::TerminalSize>(&input))
            session.send(Message::Resize, pack(WindowSize{cells(size->rows), cells(size->columns)}));
        else if (std::holds_alternative<sdk::ExecStdinClosed>(input))
            session.send(Message::StdinEnd);
        else
            return session.close();
    }
}

}  // namespace

Status send_signal(const UniqueFd& relay, const SignalInfo& signal) {
    std::string frame;
    append_frame(frame, Message::Signal, 0, pack(signal));
    if (::send(relay.get(), frame.data(), frame.size(), MSG_NOSIGNAL) < 0) return Error::from_errno("signal");
    return {};
}

Result<sdk::ExitResult> exec_streaming(const UniqueFd& relay, const sdk::ExecRequest& request,
                                       sdk::ExecStream& stream) {
    ExecSession session(relay);
    DROVER_CHECK(session.start(request));
    std::thread input([&] { forward_input(stream, session); });
    auto exit = session.receive(
        [&](Message type, std::string_view bytes) {
            return type == Message::Stdout ? stream.write_stdout(bytes) : stream.write_stderr(bytes);
        },
        [&] { return stream.write_stdout(""); });
    session.close();
    stream.interrupt();
    input.join();
    return exit;
}

Result<sdk::ExecOutput> exec_captured(const UniqueFd& relay, const std::vector<std::string>& command,
                                      int64_t timeout_ns) {
    const int64_t started_ns = monotonic_ns();
    ExecSession session(relay);
    DROVER_CHECK(session.start({.command = command}));
    session.send(Message::StdinEnd);
    sdk::ExecOutput output;
    const auto keep = [&](Message type, std::string_view bytes) {
        std::string& kept = type == Message::Stdout ? output.stdout_bytes : output.stderr_bytes;
        kept += bytes.substr(0, sdk::kExecOutputBytesMax - kept.size());
        return Status();
    };
    const auto check = [&, call = sdk::current_call()]() -> Status {
        if (timeout_ns <= 0 || monotonic_ns() - started_ns < timeout_ns) return call.check();
        return make_error(Code::DeadlineExceeded, "{} did not exit within {} ms", command[0],
                          timeout_ns / 1'000'000);
    };
    DROVER_TRY(output.exit, session.receive(keep, check));
    return output;
}

}  // namespace drover::microvm
