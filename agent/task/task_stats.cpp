// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_stats.h"

#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kStatsIntervalNs = kSecond;
constexpr int64_t kStatsFirstNs = 2 * kStatsIntervalNs;  // how long a request waits for the first sample
constexpr int64_t kStatsKeepNs = 30 * kSecond;           // how long the stream outlasts the last request

Error no_statistics() {
    return Error(Code::Unavailable, "the driver reports no statistics");
}

}  // namespace

void TaskStatsReader::sample(std::function<void(Result<sdk::TaskStats>)> done) {
    if (task_.phase() != client::RUNNING && task_.phase() != client::STOPPING) return done(not_running());
    last_request_ns_ = mono_now();
    if (stream_ && sample_) return done(*sample_);
    if (stream_ && silent_) return done(no_statistics());
    waiting_.push_back(std::move(done));
    if (!stream_) open_stream();
}

void TaskStatsReader::open_stream() {
    const auto driver = task_.driver();
    if (!driver) return answer_all(driver.error());
    sample_.reset();
    silent_ = false;
    auto on_sample = task_.on_strand([this](sdk::TaskStats newest) {
        sample_ = std::move(newest);
        answer_all(*sample_);
        if (mono_now() - last_request_ns_ > kStatsKeepNs) stream_.reset();
    });
    auto on_end = task_.on_strand([this](const Status& result) {
        stream_.reset();
        sample_.reset();
        answer_all(result ? no_statistics() : result.error());
    });
    stream_ = (*driver)->stream_stats(task_.record().task_id(), kStatsIntervalNs, std::move(on_sample),
                                      std::move(on_end));
    // A driver without statistics may keep the stream open all the same.
    first_sample_timer_.expires_after(std::chrono::nanoseconds(kStatsFirstNs));
    first_sample_timer_.async_wait(task_.on_expiry([this] {
        const bool rearmed = first_sample_timer_.expiry() > std::chrono::steady_clock::now();
        if (sample_ || rearmed) return;
        silent_ = true;
        answer_all(no_statistics());
    }));
}

void TaskStatsReader::task_exited() {
    stream_.reset();
    answer_all(not_running());
}

void TaskStatsReader::answer_all(const Result<sdk::TaskStats>& result) {
    for (const auto& done : std::exchange(waiting_, {})) done(result);
}

Error TaskStatsReader::not_running() const {
    return Error(Code::NotFound, fmt::format("task {:?} is not running", task_.name()));
}

void TaskStatsReader::disk_usage(std::function<void(sdk::TaskStorage)> done) {
    if (!task_.machine().holds_instance()) storage_ = {};
    const auto driver = task_.driver();
    if (!driver || !task_.machine().attached()) return done(storage_);
    auto answered = task_.on_strand([this, done = std::move(done)](const Result<sdk::TaskStorage>& storage) {
        if (storage) storage_ = *storage;  // a timeout must not make the task look small
        done(storage_);
    });
    (*driver)->task_disk_usage(task_.record().task_id(), std::move(answered));
}

void TaskStatsReader::check_oom_kills() {
    const auto driver = task_.driver();
    if (!driver || !task_.machine().attached() || !task_.machine().holds_instance()) return;
    const auto task_id = task_.record().task_id();
    auto answered = task_.on_strand([this, task_id](const Result<sdk::TaskStatus>& status) {
        if (status) report_oom_kills(task_id, status->exit);
    });
    (*driver)->inspect_task(task_id, std::move(answered));
}

void TaskStatsReader::report_oom_kills(const std::string& task_id, const sdk::ExitResult& exit) {
    // Nomad's drivers only set the flag.
    if (const auto count = std::max<uint64_t>(exit.oom_kills, exit.oom_killed ? 1 : 0); count > 0)
        task_.input(task_event::OomKills{task_id, count, exit.node_out_of_memory});
}

}  // namespace drover::agent
