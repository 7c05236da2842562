// SPDX-License-Identifier: Apache-2.0
// TaskRunner's statistics: a stream of the driver that is open only while somebody asks.
#include "agent/task/task_runner.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kStatsIntervalNs = kSecond;
constexpr int64_t kStatsFirstNs = 2 * kStatsIntervalNs;  // whoever asks waits so long for the first sample
constexpr int64_t kStatsKeepNs = 30 * kSecond;  // the stream closes so long after the last question

Error no_statistics() {
    return Error(Code::Unavailable, "the driver reports no statistics");
}

}  // namespace

// ------------------------------------------------------------------------------------------------------

void TaskRunner::stats(std::function<void(Result<sdk::TaskStats>)> done) {
    if (machine_->record().phase() != client::RUNNING && machine_->record().phase() != client::STOPPING) {
        return done(make_error(Code::NotFound, "task {:?} is not running", name_));
    }
    stats_wanted_at_ = mono_now();
    if (stats_ && sample_) return done(*sample_);
    if (stats_ && stats_silent_) return done(no_statistics());
    stats_waiting_.push_back(std::move(done));
    if (!stats_) open_stats();
}

void TaskRunner::disk_usage(std::function<void(sdk::TaskStorage)> done) {
    if (!machine_->holds_instance()) stored_ = {};
    const auto found = driver();
    if (!found || !machine_->attached()) return done(stored_);
    auto answered =
        on_strand([done = std::move(done)](TaskRunner& self, const Result<sdk::TaskStorage>& stored) {
            if (stored) self.stored_ = *stored;  // a timeout must not make the task look small
            done(self.stored_);
        });
    (*found)->task_disk_usage(machine_->record().task_id(), std::move(answered));
}

void TaskRunner::check_oom_kills() {
    const auto found = driver();
    if (!found || !machine_->attached() || !machine_->holds_instance()) return;
    const auto task_id = machine_->record().task_id();
    auto answered = on_strand([task_id](TaskRunner& self, const Result<sdk::TaskStatus>& status) {
        if (status) self.note_oom_kills(task_id, status->exit);
    });
    (*found)->inspect_task(task_id, std::move(answered));
}

void TaskRunner::note_oom_kills(const std::string& task_id, const sdk::ExitResult& exit) {
    // Nomad's drivers only set the flag.
    if (const auto count = std::max<uint64_t>(exit.oom_kills, exit.oom_killed ? 1 : 0); count > 0)
        input(task_event::OomKills{task_id, count, exit.node_out_of_memory});
}

void TaskRunner::open_stats() {
    auto found = driver();
    const auto answer_all = [](TaskRunner& self, const Result<sdk::TaskStats>& result) {
        auto waiting = std::exchange(self.stats_waiting_, {});
        for (auto& done : waiting) done(result);
    };
    if (!found) return answer_all(*this, found.error());
    sample_.reset();
    stats_silent_ = false;
    stats_ = (*found)->stream_stats(
        machine_->record().task_id(), kStatsIntervalNs,
        on_strand([answer_all](TaskRunner& self, sdk::TaskStats sample) {
            self.sample_ = std::move(sample);
            answer_all(self, *self.sample_);
            if (mono_now() - self.stats_wanted_at_ > kStatsKeepNs) self.stats_.reset();
        }),
        on_strand([answer_all](TaskRunner& self, Result<void> result) {
            self.stats_.reset();
            self.sample_.reset();
            answer_all(self, result ? no_statistics() : result.error());
        }));
    // A driver without statistics may keep the stream open all the same.
    stats_timer_.expires_after(std::chrono::nanoseconds(kStatsFirstNs));
    stats_timer_.async_wait([weak = weak_from_this(), answer_all](const boost::system::error_code& cancelled) {
        auto self = weak.lock();
        if (cancelled || !self || self->detached_ || self->sample_) return;
        if (self->stats_timer_.expiry() > std::chrono::steady_clock::now()) return;  // armed anew for another stream
        self->stats_silent_ = true;
        answer_all(*self, no_statistics());
    });
}

}  // namespace drover::agent
