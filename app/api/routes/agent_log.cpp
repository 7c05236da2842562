// SPDX-License-Identifier: Apache-2.0
// /v1/agent/monitor streams the agent's new log lines; /v1/agent/monitor/export sends its log file or
// journal.
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <condition_variable>
#include <csignal>

#include "api/routes/agent_diagnostics.h"
#include "api/routes/proxy.h"
#include "api/server/context.h"
#include "base/clock.h"
#include "base/launch.h"
#include "base/log_lines.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::api {
namespace {

constexpr std::chrono::milliseconds kLogHeartbeat{1000};
constexpr size_t kLogChunkBytes = 64 << 10;
constexpr size_t kUnitNameBytesMax = 255;
constexpr int64_t kJournalAgeNs = 72 * kHour;  // the default of `logs_since`

// A response with log data, as plain text or in JSON frames.
struct LogResponse {
    LogResponse(const ExchangePtr& exchange, bool as_text)
        : plain(as_text), body(exchange->stream(plain ? "text/plain" : "application/json")) {}

    // Sends a heartbeat if `data` is empty. Returns false once the client is gone.
    bool send(std::string data) const {
        if (!plain) data = data.empty() ? "{}" : fmt::format(R"({{"Data":"{}"}})", base64_encode(data));
        return body && body->write(std::move(data)).has_value();
    }
    void end(bool complete) const {
        if (body) complete ? body->finish() : body->abort();
    }

    const bool plain;
    const std::shared_ptr<BodyStream> body;
};

// Lines from the log's tap to one slow client: bounded, drops the oldest rather than holding up the agent.
struct LineQueue {
    std::mutex mutex;
    std::condition_variable wake;
    std::deque<std::string> lines;
    size_t dropped = 0;
    bool ended = false;
    static constexpr size_t kLinesMax = 4096;

    void push(std::string_view line) {
        std::lock_guard lock(mutex);
        if (lines.size() == kLinesMax) {
            lines.pop_front();
            ++dropped;
        }
        lines.emplace_back(line);
        wake.notify_one();
    }
};

void stream_new_lines(const ExchangePtr& exchange, log::Level level, log::LineStyle style, bool plain) {
    auto queue = std::make_shared<LineQueue>();
    exchange->cancel->on_cancel([queue] {
        std::lock_guard lock(queue->mutex);
        queue->ended = true;
        queue->wake.notify_one();
    });
    // Subscribes first, so that a client that has the response's headers misses no later line.
    const int tap = log::add_tap(
        level, [queue](log::Level, std::string_view line) { queue->push(line); }, style);
    const LogResponse response(exchange, plain);
    std::unique_lock lock(queue->mutex);
    for (bool open = true; open && !queue->ended;) {
        queue->wake.wait_for(lock, kLogHeartbeat, [&] { return queue->ended || !queue->lines.empty(); });
        std::string data;
        if (auto lost = std::exchange(queue->dropped, 0))
            data =
                log::format_log_line(style.format, log::Level::Warn, "http",
                                     "lines were dropped because the reader is too slow", {{"lines", lost}});
        for (const auto& line : std::exchange(queue->lines, {})) data += line;
        lock.unlock();
        open = response.send(std::move(data));
        lock.lock();
    }
    lock.unlock();
    log::remove_tap(tap);
    response.end(true);
}

void follow_own_log(const ExchangePtr& exchange) {
    auto text = to_upper(exchange->request.param_or("log_level", ""));
    auto level = log::Level::Info;
    if (!text.empty() && !log::parse_level(text, &level))
        return exchange->fail(400, fmt::format("Unknown log level: {}", text));
    bool plain = false, json = false, location = false;
    if (!read_flag(exchange, "plain", plain) || !read_flag(exchange, "log_json", json) ||
        !read_flag(exchange, "log_include_location", location))
        return;
    const log::LineStyle style{json ? log::Format::Json : log::Format::Text, location};
    exchange->run_stream(
        [exchange, level, style, plain] { stream_new_lines(exchange, level, style, plain); });
}

// Sends what `fd` yields, up to `limit` bytes. Returns false if reading fails or the client is gone.
bool copy_log(const ExchangePtr& exchange, int fd, size_t limit, const LogResponse& response) {
    while (limit > 0) {
        std::string chunk;
        if (pollfd input{fd, POLLIN, 0}; ::poll(&input, 1, static_cast<int>(kLogHeartbeat.count())) > 0) {
            chunk.resize(std::min(limit, kLogChunkBytes));
            const ssize_t size = ::read(fd, chunk.data(), chunk.size());
            if (size <= 0) return size == 0;
            chunk.resize(static_cast<size_t>(size));
            limit -= chunk.size();
        }
        if (exchange->cancel->cancelled() || !response.send(std::move(chunk))) return false;
    }
    return true;
}

void export_log_file(const ExchangePtr& exchange, bool plain) {
    const auto& config = exchange->services.options.agent.config;
    const std::string path = config ? config()->log_file() : "";
    if (path.empty())
        return exchange->fail(400, "this agent has no log_file: export its journal with -service-name");
    const UniqueFd file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
    struct stat info {};
    if (!file || ::fstat(file.get(), &info) != 0)
        return exchange->fail(500, Error::from_errno("open " + path).message());
    if (!S_ISREG(info.st_mode))
        return exchange->fail(400, fmt::format("log_file {} is not a regular file", path));
    const LogResponse response(exchange, plain);
    response.end(copy_log(exchange, file.get(), static_cast<size_t>(info.st_size), response));
}

void export_journal(const ExchangePtr& exchange, const std::string& unit, int64_t age, bool follow,
                    bool plain) {
    const auto program = find_program("journalctl");
    if (!program)
        return exchange->fail(400, "journalctl is not installed: export the log file with -on-disk");
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return exchange->fail(Error::from_errno("create a pipe"));
    UniqueFd reader(ends[0]), writer(ends[1]);
    Launch command;
    command.argv = {
        *program,         "--no-pager",
        "--no-tail",      "--all",
        "--unit=" + unit, fmt::format("--since=@{}", std::max<int64_t>(unix_now() - age, 0) / kSecond)};
    if (follow) command.argv.emplace_back("--follow");
    command.descriptors = {-1, writer.get(), writer.get()};
    command.death_signal = SIGKILL;
    const auto child = launch(command);
    if (!child) return exchange->fail(500, child.error());
    writer = UniqueFd();
    const LogResponse response(exchange, plain);
    const bool copied = copy_log(exchange, reader.get(), SIZE_MAX, response);
    if (!copied) ::kill(child->pid, SIGKILL);
    int status = 0;
    while (::waitpid(child->pid, &status, 0) < 0 && errno == EINTR) continue;
    response.end(copied && status == 0);
}

// `agent:read` must not open the journals of other services, so patterns and paths are refused too.
bool is_agent_unit(const std::string& name) {
    const auto allowed = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.' || c == '@';
    };
    // A slice or scope could contain tasks.
    if (name.size() > kUnitNameBytesMax || name.ends_with(".slice") || name.ends_with(".scope")) return false;
    return std::ranges::all_of(name, allowed) &&
           (name.find("drover") != std::string::npos || name.find("nomad") != std::string::npos);
}

void export_own_log(const ExchangePtr& exchange) {
    bool on_disk = false, follow = false, plain = false;
    if (!read_flag(exchange, "on_disk", on_disk) || !read_flag(exchange, "follow", follow) ||
        !read_flag(exchange, "plain", plain))
        return;
    const auto unit = exchange->request.param_or("service_name", "");
    const auto since = exchange->request.param_or("logs_since", "");
    const int64_t age = since.empty() ? 0 : parse_duration(since).value_or(-1);
    if (age < 0)
        return exchange->fail(400, fmt::format("logs_since is {:?}, expected a duration such as 2h", since));
    if (on_disk != unit.empty())
        return exchange->fail(400, "expected exactly one of -on-disk and -service-name");
    if (on_disk && follow) return exchange->fail(400, "the log file cannot be followed: use `monitor`");
    if (on_disk) return exchange->run_stream([exchange, plain] { export_log_file(exchange, plain); });
    if (!is_agent_unit(unit))
        return exchange->fail(
            422,
            fmt::format(
                "service name is {:?}, expected a systemd service with \"drover\" or \"nomad\" in its name",
                unit));
    exchange->run_stream(
        [=] { export_journal(exchange, unit, age > 0 ? age : kJournalAgeNs, follow, plain); });
}

}  // namespace

void monitor_agent(const ExchangePtr& exchange) {
    route_to_agent(exchange, follow_own_log);
}

void export_agent_log(const ExchangePtr& exchange) {
    route_to_agent(exchange, export_own_log);
}

}  // namespace drover::api
