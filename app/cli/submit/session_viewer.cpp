// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/session_viewer.h"

#include <unistd.h>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>

#include "base/files.h"
#include "base/strings.h"
#include "cli/submit/run_spec.h"
#include "cli/submit/run_watcher.h"

namespace drover::cli {
namespace {

namespace asio = boost::asio;
using init::SessionFrame;
using init::SessionLink;

constexpr int64_t kSignOfLifeNs = kSecond / 4;   // also how often the window is measured
constexpr int64_t kSilenceMaxNs = 15 * kSecond;  // after which the connection is replaced
constexpr int64_t kShortBreakNs = 3 * kSecond;

SessionViewer::End end_of_relay(int exit_code) {
    constexpr int kUsage = 2, kInitFailure = 125;
    return exit_code == kUsage         ? SessionViewer::End::Unsupported
           : exit_code == kInitFailure ? SessionViewer::End::NoSession
                                       : SessionViewer::End::Disconnected;
}

}  // namespace

ports::ExecRequest init_request(const std::string& alloc_id, const std::vector<std::string>& arguments) {
    ports::ExecRequest request;
    request.alloc_id = alloc_id;
    request.task = kRunTask;
    request.command = {"/bin/sh", "-c", R"(exec "$DROVER_INIT" "$@")", "sh"};
    request.command.append_range(arguments);
    return request;
}

SessionViewer::SessionViewer(const Streams& streams, bool has_terminal, std::function<void()> on_first_attach)
    : streams_(streams),
      has_terminal_(has_terminal),
      is_raw_(has_terminal && streams.in_is_terminal),
      on_first_attach_(std::move(on_first_attach)),
      escape_(is_raw_ ? std::optional('~') : std::nullopt) {}

Result<SessionViewer::End> SessionViewer::attach(api::Client& client, const std::string& alloc_id,
                                                 const std::vector<std::string>& arguments) {
    const bool break_lasts = detached_at_ != 0 && mono_now() - detached_at_ > kShortBreakNs;
    if (break_lasts && has_attached() && !exit_code_ && !std::exchange(has_reported_break_, true))
        print_run_note(streams_,
                       "The connection was lost, but the command keeps running. Trying to attach again");
    auto result = relay(client, init_request(alloc_id, arguments));
    if (detached_at_ == 0) detached_at_ = mono_now();
    if (result) return result;
    // A node's own refusal has no code. It also comes for a moment while a task starts or ends.
    const auto code = result.error().code();
    if (code == Code::PermissionDenied || (code == Code::Unknown && break_lasts && !has_attached()))
        return result;
    return End::Disconnected;
}

Result<SessionViewer::End> SessionViewer::relay(api::Client& client, const ports::ExecRequest& request) {
    io_.restart();
    DROVER_TRY(call_, api::ExecCall::open(client, request, io_));
    greeting_ = SessionLink();
    first_bytes_.clear();
    heard_at_ = mono_now();
    call_->start({[this](const ports::ExecOutput& output) { receive(output.stdout_bytes); },
                  [this](const Result<int>& code) {
                      end(code ? Result<End>(end_of_relay(*code)) : Result<End>(code.error()));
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

void SessionViewer::end(Result<End> reason) {
    if (!end_) end_ = std::move(reason);
    io_.stop();
}

void SessionViewer::flush() {
    if (!is_attached_) return;
    if (auto bytes = link_.take_bytes(); !bytes.empty())
        for (size_t at = 0; at < bytes.size(); at += SessionLink::kFrameBytesMax)
            call_->send({.stdin_bytes = bytes.substr(at, SessionLink::kFrameBytesMax)}, nullptr);
}

void SessionViewer::receive(std::string bytes) {
    if (end_ || bytes.empty()) return;
    heard_at_ = mono_now();
    if (!is_attached_) {
        // The numbers of the frames mean nothing until it is known whose they are.
        first_bytes_ += bytes;
        const auto frames = greeting_.receive(bytes);
        if (frames.empty() || !greet(frames[0].number)) return;
        bytes = std::move(first_bytes_);
    }
    for (auto& frame : link_.receive(bytes)) {
        if (frame.type == SessionFrame::Type::Ending)
            exit_code_ = static_cast<int>(parse_int(std::exchange(frame.data, "")).value_or(1));
        if (frame.type != SessionFrame::Type::Hello) write(std::move(frame));
    }
    if (link_.is_broken()) return end(End::Disconnected);
    resume_input();
}

// Returns false if the input is lost.
bool SessionViewer::greet(uint64_t session) {
    if (session_ && session != *session_ && !has_terminal_) {
        end(End::InputLost);
        return false;
    }
    if (!session_ && on_first_attach_) on_first_attach_();
    if (std::exchange(session_, session) != session) {
        link_ = SessionLink();
        size_.clear();
        exit_code_.reset();
    }
    link_.reconnect();
    is_attached_ = true;
    detached_at_ = 0;
    if (std::exchange(has_reported_break_, false)) print_run_note(streams_, "Attached again");
    if (is_raw_) raw_.emplace(STDIN_FILENO);
    send_size();
    if (!reader_)
        reader_.emplace(STDIN_FILENO, [this](std::string piece) {
            asio::post(io_, [this, piece = std::move(piece)] { send_input(piece); });
        });
    return true;
}

// A reader that is slow must not hold up the signs of life, so another thread writes.
void SessionViewer::write(SessionFrame frame) {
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

void SessionViewer::send_input(const std::string& piece) {
    const auto found = escape_.feed(piece);
    if (found.detach) return end(End::Escaped);
    if (piece.empty()) link_.send(SessionFrame::Type::Input, "");
    for (size_t at = 0; at < found.pass.size(); at += SessionLink::kFrameBytesMax)
        link_.send(SessionFrame::Type::Input, found.pass.substr(at, SessionLink::kFrameBytesMax));
    is_reader_paused_ = !piece.empty();
    resume_input();
    flush();
}

void SessionViewer::resume_input() {
    if (link_.unconfirmed_bytes() < SessionLink::kWindowBytes && std::exchange(is_reader_paused_, false))
        reader_->resume();
}

void SessionViewer::send_size() {
    auto size = window_size(STDOUT_FILENO);
    if (!size) size = window_size(STDIN_FILENO);
    const auto text = size ? fmt::format("{} {}", size->rows, size->columns) : "24 80";
    if (std::exchange(size_, text) != text) link_.send(SessionFrame::Type::Resize, text);
    flush();
}

}  // namespace drover::cli
