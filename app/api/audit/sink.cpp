// SPDX-License-Identifier: Apache-2.0
#include "api/audit/sink.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>

#include "api/server/limits.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/sys/unix_socket.h"

namespace drover::api {
namespace {

// Terminates a partial line left by a crash.
Status end_last_line(const std::string& path, RotatingFile& file) {
    const UniqueFd reader(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    const auto size = ::lseek(reader.get(), 0, SEEK_END);
    char last = '\n';
    if (size > 0 && ::pread(reader.get(), &last, 1, size - 1) < 0) return Error::from_errno("read " + path);
    return last == '\n' ? Status() : file.append("\n");
}

Result<UniqueFd> connect_to(const std::string& path) {
    const size_t name = path.rfind('/') + 1;
    const UniqueFd dir(::open(path.substr(0, name).c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    UniqueFd fd(dir ? sys::connect_at(dir.get(), path.c_str() + name, SOCK_NONBLOCK) : -1);
    if (!fd) return Error::from_errno("connect to " + path);
    return fd;
}

}  // namespace

Result<std::unique_ptr<AuditSink>> AuditSink::open(Options options) {
    std::unique_ptr<AuditSink> sink(new AuditSink(std::move(options)));
    if (!sink->options_.socket) {
        const std::string& path = sink->options_.file.path;
        DROVER_CHECK(make_dirs(path.substr(0, path.rfind('/') + 1), 0700));
        DROVER_CHECK(sink->file_.open());
        DROVER_CHECK(end_last_line(path, sink->file_));
    }
    sink->thread_ = std::thread([raw = sink.get()] { raw->run(); });
    return sink;
}

AuditSink::AuditSink(Options options) : options_(std::move(options)), file_(options_.file) {}

AuditSink::~AuditSink() {
    {
        const std::lock_guard lock(mutex_);
        stopped_ = true;
    }
    changed_.notify_one();
    if (thread_.joinable()) thread_.join();
}

void AuditSink::write(std::string line, Done done) {
    {
        const std::lock_guard lock(mutex_);
        if (waiting_.size() < kAuditLinesMax) {
            waiting_.push_back({std::move(line), std::move(done)});
            changed_.notify_one();
            return;
        }
    }
    done(make_error(Code::ResourceExhausted, "{}: the queue of {} lines is full", options_.file.path,
                    kAuditLinesMax));
}

void AuditSink::reopen() {
    {
        const std::lock_guard lock(mutex_);
        reopen_ = true;
    }
    changed_.notify_one();
}

void AuditSink::run() {
    for (;;) {
        std::vector<Line> lines;
        bool reopen = false;
        {
            std::unique_lock lock(mutex_);
            changed_.wait(lock, [this] { return stopped_ || reopen_ || !waiting_.empty(); });
            if (waiting_.empty() && !reopen_) return;
            lines.swap(waiting_);
            reopen = std::exchange(reopen_, false);
        }
        if (reopen && !options_.socket)
            if (const auto opened = file_.open(); !opened)
                log::error("audit", "cannot reopen the audit log; still writing to the old file",
                           {{"sink", options_.name}, {"error", opened.error().message()}});
        if (lines.empty()) continue;
        std::string all;
        for (const auto& line : lines) all += line.text;
        const auto written = put(all);
        log_result(written, lines.size());
        for (const auto& line : lines) line.done(written);
    }
}

Status AuditSink::put(std::string_view lines) {
    return options_.socket ? send(lines) : file_.append(lines);
}

// Sends lines over the socket. A connection that the reader has closed is detected only when a send fails, so
// this reconnects and retries once.
Status AuditSink::send(std::string_view lines) {
    if (socket_) {
        const auto sent = send_all(lines);
        if (sent) return {};
        // Close the connection. Part of a line may have been sent, and the next line must not be appended to
        // it.
        socket_.reset();
        if (sent.error().code() == Code::DeadlineExceeded) return sent;
    }
    DROVER_TRY(socket_, connect_to(options_.file.path));
    auto sent = send_all(lines);
    if (!sent) socket_.reset();
    return sent;
}

Status AuditSink::send_all(std::string_view lines) const {
    const int64_t until = mono_now() + options_.reader_timeout_ns;
    while (!lines.empty()) {
        const auto taken = ::send(socket_.get(), lines.data(), lines.size(), MSG_NOSIGNAL);
        if (taken >= 0) {
            lines.remove_prefix(static_cast<size_t>(taken));
            continue;
        }
        if (errno == EINTR) continue;
        if (errno != EAGAIN) return Error::from_errno(options_.file.path);
        const int64_t left = until - mono_now();
        pollfd entry{socket_.get(), POLLOUT, 0};
        if (left <= 0 || ::poll(&entry, 1, static_cast<int>(left / kMillisecond) + 1) == 0)
            return make_error(Code::DeadlineExceeded, "{}: write timed out after {}", options_.file.path,
                              format_duration(options_.reader_timeout_ns));
    }
    return {};
}

// Logs a message when writes start to fail, and another when they succeed again.
void AuditSink::log_result(const Status& written, size_t lines) {
    if (!written) {
        if (lost_ == 0)
            log::error("audit", "the audit trail cannot be written",
                       {{"sink", options_.name}, {"error", written.error().message()}});
        lost_ += lines;
    } else if (lost_ > 0) {
        log::warn("audit", "writing to the audit trail has resumed",
                  {{"sink", options_.name}, {"lines_missing", lost_}});
        lost_ = 0;
    }
}

}  // namespace drover::api
