// SPDX-License-Identifier: Apache-2.0
#include "daemon/syslog_writer.h"

#include <syslog.h>

#include <condition_variable>
#include <csignal>
#include <deque>

#include "base/files.h"
#include "base/log_lines.h"
#include "base/strings.h"
#include "jobspec/telemetry_config.h"
#include "proto/agent/config.pb.h"

namespace drover::daemon {
namespace {

constexpr size_t kSyslogQueuedMax = 4096;
constexpr size_t kSyslogLineBytesMax = 8 << 10;
// By log level. These are Nomad's, on which existing syslog rules rely.
constexpr std::array kSyslogSeverities = {LOG_DEBUG, LOG_INFO, LOG_NOTICE, LOG_WARNING, LOG_ERR, LOG_ERR};

}  // namespace

struct SyslogWriter::Queue {
    std::mutex mutex;
    std::condition_variable changed;
    std::deque<std::pair<int, std::string>> lines;  // with their priorities
    size_t dropped = 0;
    bool stopping = false, stopped = false;

    void push(int priority, std::string_view line) {
        const std::lock_guard lock(mutex);
        if (lines.size() == kSyslogQueuedMax) {
            lines.pop_front();
            ++dropped;
        }
        lines.emplace_back(priority, line.substr(0, kSyslogLineBytesMax));
        changed.notify_all();
    }

    void run() {
        ::openlog(nullptr, LOG_PID, LOG_USER);
        std::unique_lock lock(mutex);
        for (;;) {
            changed.wait(lock, [this] { return stopping || !lines.empty(); });
            if (lines.empty()) break;
            const auto [priority, line] = std::move(lines.front());
            lines.pop_front();
            const size_t lost = std::exchange(dropped, 0);
            lock.unlock();
            if (lost > 0)
                ::syslog((priority & LOG_FACMASK) | LOG_WARNING, "%zu lines were dropped: syslog is too slow",
                         lost);
            ::syslog(priority, "%s", line.c_str());
            lock.lock();
        }
        stopped = true;
        changed.notify_all();
    }
};

SyslogWriter::~SyslogWriter() {
    if (!queue_) return;
    log::remove_tap(tap_);
    std::unique_lock lock(queue_->mutex);
    queue_->stopping = true;
    queue_->changed.notify_all();
    const bool stopped =
        queue_->changed.wait_for(lock, std::chrono::seconds(1), [this] { return queue_->stopped; });
    lock.unlock();
    stopped ? thread_.join() : thread_.detach();
}

void SyslogWriter::start() {
    queue_ = std::make_shared<Queue>();
    // The thread must not receive the signals that the main thread will wait for.
    sigset_t all, before;
    sigfillset(&all);
    ::pthread_sigmask(SIG_BLOCK, &all, &before);
    thread_ = std::thread([queue = queue_] { queue->run(); });
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

void SyslogWriter::configure(const agentconfig::AgentConfig& config) {
    log::remove_tap(std::exchange(tap_, 0));
    if (!config.enable_syslog()) return;
    if (!path_exists("/dev/log"))
        log::warn("agent", "enable_syslog is set, but /dev/log does not exist: start a syslog daemon");
    if (!queue_) start();
    auto lowest = log::Level::Info;
    log::parse_level(config.log_level(), &lowest);
    const int facility = jobspec::syslog_facility(config.syslog_facility()).value_or(LOG_LOCAL0);
    const bool json = config.log_json();
    const auto push = [queue = queue_, facility, json](log::Level level, std::string_view line) {
        if (!json) line.remove_prefix(line.find(']') + 1);  // syslog has its own time and level
        queue->push(facility | kSyslogSeverities[static_cast<size_t>(level)], trim(line));
    };
    tap_ = log::add_tap(lowest, push,
                        {json ? log::Format::Json : log::Format::Text, config.log_include_location()});
}

}  // namespace drover::daemon
