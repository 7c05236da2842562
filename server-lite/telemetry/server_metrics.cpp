// SPDX-License-Identifier: Apache-2.0
#include "server-lite/telemetry/server_metrics.h"

#include <algorithm>
#include <cmath>

#include "base/clock.h"
#include "model/status.h"
#include "ports/metrics.h"
#include "proto/model/evaluation.pb.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {
namespace {

constexpr size_t kTimerSamplesMax = 1024;
constexpr size_t kJobTimerSamplesMax = 64;
constexpr size_t kJobTimersMax = 3000;  // three for each job and trigger

// Metric names, in the order of the corresponding enum values in ServerMetrics.
constexpr std::array kTimerNames = {"nomad.broker.wait_time",
                                    "nomad.broker.process_time",
                                    "nomad.broker.response_time",
                                    "nomad.worker.invoke_scheduler_service",
                                    "nomad.worker.invoke_scheduler_batch",
                                    "nomad.worker.invoke_scheduler_system",
                                    "nomad.worker.invoke_scheduler_sysbatch",
                                    "nomad.plan.submit",
                                    "nomad.plan.evaluate",
                                    "nomad.plan.apply",
                                    "raft.commitTime",
                                    "raft.leader.lastContact",
                                    "raft.fsm.apply",
                                    "raft.fsm.restore",
                                    "raft.snapshot.persist",
                                    "nomad.job.register",
                                    "nomad.job.deregister",
                                    "nomad.client.register",
                                    "nomad.client.update_status",
                                    "nomad.client.update_alloc"};
constexpr std::array kLatencyNames = {"nomad.placement.latency_seconds", "nomad.start.latency_seconds"};
constexpr std::array kCountNames = {
    "raft.state.leader", "nomad.plan.node_rejected", "nomad.traces.sent", "nomad.traces.dropped",
    "nomad.rpc.request", "nomad.rpc.request_error",  "nomad.rpc.query",   "nomad.rpc.accept_conn"};
static_assert(kTimerNames.size() == static_cast<size_t>(ServerMetrics::Timer::End));
static_assert(kLatencyNames.size() == static_cast<size_t>(ServerMetrics::Latency::End));
static_assert(kCountNames.size() == static_cast<size_t>(ServerMetrics::Count::End));

// Dispatched and periodic jobs count towards their parent, because each has a new ID.
std::string timer_job_label(const std::string& job_id) {
    return job_id.substr(0, std::min(job_id.find("/dispatch-"), job_id.find("/periodic-")));
}

}  // namespace

ServerMetrics::Timer ServerMetrics::scheduling(std::string_view job_type) {
    if (job_type == model::kJobTypeBatch) return Timer::ScheduleBatch;
    if (job_type == model::kJobTypeSystem) return Timer::ScheduleSystem;
    return job_type == model::kJobTypeSysBatch ? Timer::ScheduleSysBatch : Timer::ScheduleService;
}

std::optional<ServerMetrics::Timer> ServerMetrics::rpc_timer(std::string_view method) {
    if (method == "drover.cluster.Job.Register") return Timer::JobRegister;
    if (method == "drover.cluster.Job.Deregister") return Timer::JobDeregister;
    if (method == "drover.cluster.Node.Register") return Timer::NodeRegister;
    if (method == "drover.cluster.Node.UpdateStatus") return Timer::NodeUpdateStatus;
    if (method == "drover.cluster.Node.UpdateAllocs") return Timer::NodeUpdateAllocs;
    return std::nullopt;
}

void ServerMetrics::Summary::add(Sample sample, size_t samples_max) {
    min = count == 0 ? sample.value : std::min(min, sample.value);
    max = std::max(max, sample.value);
    sum += sample.value;
    sum_of_squares += sample.value * sample.value;
    if (newest.size() < samples_max) newest.emplace_back();
    newest[count++ % samples_max] = sample;
}

void ServerMetrics::Summary::write(const std::string& name, const Labels& labels,
                                   cluster::MetricsResponse& out) const {
    ports::add_counter(out, name + ".sum", labels, sum);
    ports::add_counter(out, name + ".count", labels, count);
    auto& distribution = *out.mutable_counters()->rbegin()->mutable_distribution();
    distribution.set_min(min);
    distribution.set_max(max);
    distribution.set_sum(sum);
    distribution.set_sum_of_squares(sum_of_squares);
    for (uint64_t i = count - newest.size(); i < count; ++i)
        distribution.add_recent(newest[i % newest.size()].value);
}

void ServerMetrics::observe(Timer timer, int64_t ns) {
    const Sample sample{runtime_.mono_now(), static_cast<double>(std::max<int64_t>(ns, 0)) / kMillisecond};
    const std::lock_guard lock(mutex_);
    summaries_[static_cast<size_t>(timer)].add(sample, kTimerSamplesMax);
}

void ServerMetrics::observe(Timer timer, int64_t ns, const model::Evaluation& eval) {
    const Sample sample{runtime_.mono_now(), static_cast<double>(std::max<int64_t>(ns, 0)) / kMillisecond};
    std::pair key(timer, Labels{{"eval_type", eval.type()},
                                {"job", timer_job_label(eval.job_id())},
                                {"namespace", eval.namespace_()},
                                {"triggered_by", eval.triggered_by()}});
    const std::lock_guard lock(mutex_);
    summaries_[static_cast<size_t>(timer)].add(sample, kTimerSamplesMax);
    if (job_timers_.size() >= kJobTimersMax && !job_timers_.contains(key)) {
        key.second.erase("job");
        key.second.erase("namespace");
    }
    JobTimer& job_timer = job_timers_[std::move(key)];
    job_timer.summary.add(sample, kJobTimerSamplesMax);
    job_timer.written = false;
}

void ServerMetrics::since(Timer timer, int64_t mono) {
    observe(timer, runtime_.mono_now() - mono);
}

void ServerMetrics::observe(Latency latency, int64_t ns) {
    const double seconds = static_cast<double>(std::max<int64_t>(ns, 0)) / kSecond;
    const auto bucket = std::ranges::lower_bound(kBoundsSeconds, seconds) - kBoundsSeconds.begin();
    const std::lock_guard lock(mutex_);
    auto& histogram = histograms_[static_cast<size_t>(latency)];
    ++histogram.within[static_cast<size_t>(bucket)];
    histogram.summary.add({0, seconds}, kTimerSamplesMax);
}

void ServerMetrics::write(cluster::MetricsResponse& out) const {
    for (size_t i = 0; i < summaries_.size(); ++i) write_summary(i, out);
    for (size_t i = 0; i < histograms_.size(); ++i) write_histogram(i, out);
    for (size_t i = 0; i < counts_.size(); ++i)
        ports::add_counter(out, kCountNames[i], {}, counts_[i].load());
    if (const int64_t last = last_backup_; last != 0)
        ports::add_gauge(out, "nomad.backup.age_seconds", {}, (runtime_.unix_now() - last) / kSecond);
    const std::lock_guard lock(mutex_);
    ports::add_counter(out, "raft.apply", {}, summaries_[static_cast<size_t>(Timer::Commit)].count);
}

void ServerMetrics::write_job_timers(cluster::MetricsResponse& out) {
    const std::lock_guard lock(mutex_);
    std::erase_if(job_timers_, [](const auto& entry) { return entry.second.written; });
    for (auto& [key, job_timer] : job_timers_) {
        job_timer.summary.write(kTimerNames[static_cast<size_t>(key.first)], key.second, out);
        job_timer.written = true;
    }
}

void ServerMetrics::write_summary(size_t index, cluster::MetricsResponse& out) const {
    std::unique_lock lock(mutex_);
    auto summary = summaries_[index];
    lock.unlock();
    const std::string name = kTimerNames[index];
    summary.write(name, {}, out);
    const int64_t oldest = runtime_.mono_now() - kMinute;
    auto& samples = summary.newest;
    std::erase_if(samples, [oldest](const Sample& sample) { return sample.at < oldest; });
    std::ranges::sort(samples, {}, &Sample::value);
    for (const size_t percent : {50u, 90u, 99u}) {
        const double ms =
            samples.empty() ? std::nan("") : samples[(samples.size() * percent + 99) / 100 - 1].value;
        ports::add_gauge(out, name, {{"quantile", fmt::format("{}", static_cast<double>(percent) / 100)}},
                         ms);
    }
}

void ServerMetrics::write_histogram(size_t index, cluster::MetricsResponse& out) const {
    std::unique_lock lock(mutex_);
    const auto histogram = histograms_[index];
    lock.unlock();
    const std::string name = kLatencyNames[index];
    uint64_t total = 0;
    for (size_t i = 0; i < histogram.within.size(); ++i) {
        total += histogram.within[i];
        const auto bound = i < kBoundsSeconds.size() ? fmt::format("{}", kBoundsSeconds[i]) : "+Inf";
        ports::add_counter(out, name + ".bucket", {{"le", bound}}, total);
    }
    histogram.summary.write(name, {}, out);
}

}  // namespace drover::server
