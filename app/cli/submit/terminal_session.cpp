// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/terminal_session.h"

#include <unistd.h>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>

#include "api/client/exec_call.h"
#include "base/files.h"
#include "base/sys/session_link.h"
#include "cli/framework/exec_terminal.h"
#include "cli/job/plain_error.h"
#include "model/status.h"

namespace drover::cli {
namespace {

namespace asio = boost::asio;
using init::SessionFrame;
using init::SessionLink;

constexpr int64_t kSignOfLifeNs = kSecond / 4;   // also how often the window is measured
constexpr int64_t kSilenceMaxNs = 15 * kSecond;  // after which the connection is replaced

class SessionViewer {
 public:
    enum class End : uint8_t { Disconnected, Escaped, OutputClosed, InputLost };

    SessionViewer(const Streams& streams, bool has_terminal)
        : has_terminal_(has_terminal),
          is_raw_(has_terminal && streams.in_is_terminal),
          escape_(is_raw_ ? std::optional('~') : std::nullopt) {}

    // Returns when the connection ends. `on_attach` is called once the init has answered.
    Result<End> attach(api::Client& client, const std::string& alloc_id, std::function<void()> on_attach) {
        ports::ExecRequest request;
        request.alloc_id = alloc_id;
        request.task = kRunTask;
        request.command = {"/bin/sh", "-c", R"(exec "$DROVER_INIT" attach session)"};
        io_.restart();
        DROVER_TRY(call_, api::ExecCall::open(client, request, io_));
        on_attach_ = std::move(on_attach);
        greeting_ = SessionLink();
        first_bytes_.clear();
        heard_at_ = mono_now();
        call_->start({[this](const ports::ExecOutput& output) { receive(output.stdout_bytes); },
                      [this](const Result<int>& code) {
                          end(code ? Result<End>(End::Disconnected) : Result<End>(code.error()));
                      }});
        const auto work = asio::make_work_guard(io_);
        while (!end_) {
            io_.restart();
            io_.run_for(std::chrono::nanoseconds(kSignOfLifeNs));
            link_.repeat_receipt();
            if (is_attached_) send_size();
            if (mono_now() - heard_at_ > kSilenceMaxNs) end(End::Disconnected);
        }
        call_->close();
        call_.reset();
        is_attached_ = false;
        raw_.reset();
        return *std::exchange(end_, std::nullopt);
    }

    // Waits until all received output is written.
    void finish() { writer_.join(); }

 private:
    void end(Result<End> reason) {
        if (!end_) end_ = std::move(reason);
        io_.stop();
    }

    void flush() {
        if (!is_attached_) return;
        if (auto bytes = link_.take_bytes(); !bytes.empty())
            for (size_t at = 0; at < bytes.size(); at += SessionLink::kFrameBytesMax)
                call_->send({.stdin_bytes = bytes.substr(at, SessionLink::kFrameBytesMax)}, nullptr);
    }

    void receive(std::string bytes) {
        if (end_ || bytes.empty()) return;
        heard_at_ = mono_now();
        if (!is_attached_) {
            // The numbers of the frames mean nothing until it is known whose they are.
            first_bytes_ += bytes;
            const auto frames = greeting_.receive(bytes);
            if (frames.empty() || !greet(frames[0].number)) return;
            bytes = std::move(first_bytes_);
        }
        for (auto& frame : link_.receive(bytes))
            if (frame.type != SessionFrame::Type::Hello) write(std::move(frame));
        if (link_.is_broken()) return end(End::Disconnected);
        resume_input();
    }

    // Returns false if the task has started again, and has missed input that cannot be repeated.
    bool greet(uint64_t session) {
        if (session_ && session != *session_ && !has_terminal_) {
            end(End::InputLost);
            return false;
        }
        if (std::exchange(session_, session) != session) {
            link_ = SessionLink();
            size_.clear();
        }
        link_.reconnect();
        is_attached_ = true;
        on_attach_();
        if (is_raw_) raw_.emplace(STDIN_FILENO);
        send_size();
        if (!reader_)
            reader_.emplace(STDIN_FILENO, [this](std::string piece) {
                asio::post(io_, [this, piece = std::move(piece)] { send_input(piece); });
            });
        return true;
    }

    // A reader that is slow must not hold up the signs of life, so another thread writes.
    void write(SessionFrame frame) {
        asio::post(writer_, [this, session = session_, frame = std::move(frame)]() mutable {
            const bool is_output = frame.type == SessionFrame::Type::Output;
            const bool written = write_all(is_output ? STDOUT_FILENO : STDERR_FILENO, frame.data).has_value();
            asio::post(io_, [this, session, fails = is_output && !written, frame = std::move(frame)] {
                if (fails) return end(End::OutputClosed);
                if (session == session_) link_.confirm(frame);
                flush();
            });
        });
    }

    void send_input(const std::string& piece) {
        const auto found = escape_.feed(piece);
        if (found.detach) return end(End::Escaped);
        if (piece.empty()) link_.send(SessionFrame::Type::Input, "");
        for (size_t at = 0; at < found.pass.size(); at += SessionLink::kFrameBytesMax)
            link_.send(SessionFrame::Type::Input, found.pass.substr(at, SessionLink::kFrameBytesMax));
        is_reader_paused_ = !piece.empty();
        resume_input();
        flush();
    }

    void resume_input() {
        if (link_.unconfirmed_bytes() < SessionLink::kWindowBytes && std::exchange(is_reader_paused_, false))
            reader_->resume();
    }

    void send_size() {
        auto size = window_size(STDOUT_FILENO);
        if (!size) size = window_size(STDIN_FILENO);
        const auto text = size ? fmt::format("{} {}", size->rows, size->columns) : "24 80";
        if (std::exchange(size_, text) != text) link_.send(SessionFrame::Type::Resize, text);
        flush();
    }

    const bool has_terminal_, is_raw_;
    EscapeFilter escape_;
    asio::io_context io_;
    SessionLink link_, greeting_;
    std::string first_bytes_, size_;
    std::optional<uint64_t> session_;
    std::unique_ptr<api::ExecCall> call_;
    std::function<void()> on_attach_;
    std::optional<Result<End>> end_;
    std::optional<RawTerminal> raw_;
    int64_t heard_at_ = 0;
    bool is_attached_ = false, is_reader_paused_ = false;
    // These two post to `io_` from their threads, so they end first.
    std::optional<InputReader> reader_;
    asio::thread_pool writer_{1};
};

// Returns the ID of rank 0's allocation if it is running, or an empty string.
std::string running_first_rank(const RunWatcher& watcher) {
    for (const auto& alloc : watcher.allocations())
        if (model::alloc_index(alloc.name()) == 0 && alloc.client_status() == model::kAllocClientRunning)
            return alloc.id();
    return "";
}

}  // namespace

Status run_terminal_session(Streams& io, api::Client& client, RunWatcher& watcher, const RunSpec& spec,
                            const InterruptHandler& interrupt) {
    using End = SessionViewer::End;
    constexpr int64_t kRetryNs = kSecond / 4, kQuietNs = 3 * kSecond;
    SessionViewer viewer(io, spec.tty);
    int64_t detached_at = 0;
    bool has_told = false, has_attached = false;
    const auto on_attach = [&] {
        detached_at = 0;
        has_attached = true;
        if (std::exchange(has_told, false)) print_run_note(io, "Attached again");
    };
    while (!watcher.run().ended()) {
        const auto alloc_id = running_first_rank(watcher);
        watcher.report_wait();
        if (alloc_id.empty()) {
            DROVER_CHECK(watcher.update());
            continue;
        }
        const bool lasts = detached_at != 0 && mono_now() - detached_at > kQuietNs;
        if (lasts && has_attached && !std::exchange(has_told, true))
            print_run_note(io,
                           "The connection was lost, but the command keeps running. Trying to attach again");
        const auto end = viewer.attach(client, alloc_id, on_attach);
        // A node's own refusal has no code. It also comes for a moment while a task starts or ends.
        const auto code = end ? std::nullopt : std::optional(end.error().code());
        if (code == Code::PermissionDenied || (code == Code::Unknown && lasts && !has_attached)) {
            print_run_note(
                io, fmt::format("The terminal session failed: {}", plain_error(end.error(), "alloc-exec")),
                &end.error());
            break;
        }
        if (end && *end == End::OutputClosed) interrupt.handle_closed_output();
        if (end && *end == End::InputLost)
            print_run_note(io, "The command was restarted, and its input cannot be repeated");
        if (end && *end != End::Disconnected) break;
        if (detached_at == 0) detached_at = mono_now();
        DROVER_CHECK(watcher.update(kRetryNs));
    }
    if (!watcher.run().ended()) DROVER_CHECK(watcher.update(kRetryNs));
    if (!watcher.run().ended()) DROVER_CHECK(cancel_submitted_run(client, watcher.run().job_id()));
    while (!watcher.run().ended()) DROVER_CHECK(watcher.update());
    viewer.finish();
    return {};
}

}  // namespace drover::cli
