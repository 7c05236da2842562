// SPDX-License-Identifier: Apache-2.0
// Measures how long the jobs of a recorded history wait.
#include <cmath>
#include <numeric>
#include <set>

#include "model/device_model.h"
#include "simulator/replay/cluster.h"
#include "simulator/replay/limits.h"

namespace drover::server::replay {
namespace {

constexpr int64_t kHistoryYearsMax = 200;  // keeps Unix nanoseconds from overflowing

// The percentile is the nearest rank.
WaitStats wait_stats(std::vector<double> hours) {
    if (hours.empty()) return {};
    std::ranges::sort(hours);
    const size_t count = hours.size();
    return {count, std::accumulate(hours.begin(), hours.end(), 0.0) / static_cast<double>(count),
            hours[(count * 95 + 99) / 100 - 1], hours.back()};
}

double as_hours(int64_t ns) {
    return static_cast<double>(ns) / static_cast<double>(kHour);
}

// Returns the GPUs of any model that the quota guarantees.
int64_t guaranteed_gpus(const model::QuotaSpec& quota) {
    for (const auto& limit : quota.limits())
        for (const auto& device : limit.guaranteed().devices())
            if (model::requested_type(device) == model::kGpuType)
                return static_cast<int64_t>(std::min<uint64_t>(device.count(), kNodesMax * kNodeGpusMax));
    return 0;
}

GuaranteeWait wait_within_guarantee(const std::vector<JobRun>& runs, const std::string& team, int64_t gpus) {
    enum Event : uint8_t { Submitted, Started, Ended };
    std::vector<std::tuple<int64_t, Event, int64_t>> events;  // with the job's thousandths of a GPU
    for (const auto& run : runs) {
        if (run.team != team) continue;
        const int64_t size = std::llround(run.gpus * kWholeGpu);
        events.insert(events.end(), {{run.submitted_ns, Submitted, size},
                                     {run.started_ns, Started, size},
                                     {run.ended_ns, Ended, size}});
    }
    std::ranges::sort(events);
    std::multiset<int64_t> waiting;
    int64_t unused = gpus * kWholeGpu;
    int64_t previous = 0;
    double stretch = 0;
    GuaranteeWait wait;
    for (const auto& [time, event, size] : events) {
        if (const double hours = as_hours(time - std::exchange(previous, time)); hours > 0) {
            const bool is_owed = !waiting.empty() && *waiting.begin() <= unused;
            stretch = is_owed ? stretch + hours : 0;
            wait = {wait.total + (is_owed ? hours : 0), std::max(wait.longest, stretch)};
        }
        if (event == Submitted) waiting.insert(size);
        if (event == Started) waiting.erase(waiting.find(size));
        if (event != Submitted) unused += event == Started ? -size : size;
    }
    return wait;
}

void summarize(const Setup& setup, HistoryResult& result) {
    for (const auto& quota : setup.quotas)
        if (const int64_t gpus = guaranteed_gpus(quota); gpus > 0)
            result.guarantees[quota.name()] = wait_within_guarantee(result.runs, quota.name(), gpus);
    std::vector<double> all, gangs;
    std::map<std::string, std::vector<double>> teams;
    for (const auto& run : result.runs) {
        if (run.preempted) continue;
        all.push_back(run.wait_hours());
        if (run.gang) gangs.push_back(run.wait_hours());
        teams[run.team].push_back(run.wait_hours());
    }
    result.all = wait_stats(std::move(all));
    result.gangs = wait_stats(std::move(gangs));
    for (auto& [team, hours] : teams) result.teams[team] = wait_stats(std::move(hours));
}

class HistoryReplay {
 public:
    explicit HistoryReplay(const Setup& setup) : setup_(setup), cluster_(setup) {
        for (const auto& node : setup.nodes) node_gpus_ = std::max(node_gpus_, node.gpus);
    }

    // `jobs` must be in order of submission.
    Result<HistoryResult> run(const std::vector<JobRecord>& jobs) {
        DROVER_CHECK(cluster_.start());
        for (size_t next = 0; next < jobs.size() || !ends_.empty();) {
            const int64_t submission = next < jobs.size() ? jobs[next].submitted_ns : INT64_MAX;
            const int64_t end = ends_.empty() ? INT64_MAX : ends_.begin()->first;
            const int64_t now = std::min({submission, end, reviews_.empty() ? end : *reviews_.begin()});
            if (now > kHistoryYearsMax * 365 * 24 * kHour)
                return make_error(
                    Code::InvalidArgument,
                    "the jobs take more than {} years: add nodes, or check that times are in seconds",
                    kHistoryYearsMax);
            cluster_.set_elapsed(now);
            reviews_.erase(now);
            // A job that ends at the moment of a submission frees its GPUs first.
            if (now == end) {
                DROVER_CHECK(finish(ends_.extract(ends_.begin()).mapped()));
                result_.length_ns = now;
            } else if (now == submission) {
                DROVER_CHECK(submit(jobs[next], std::to_string(next)));
                ++next;
            } else {
                DROVER_CHECK(finish({}));
            }
            for (const auto& id : cluster_.take_preempted()) record_preemption(id, now);
            for (const auto& id : cluster_.take_started()) record_start(id, now);
            setup_.progress(result_.runs.size() - result_.preemptions, jobs.size());
        }
        result_.never_started = waiting_.size();
        summarize(setup_, result_);
        return std::move(result_);
    }

 private:
    struct Waiting {
        const JobRecord* job;
        int64_t since_ns, earlier_wait_ns;
    };
    struct Running {
        const JobRecord* job;
        size_t run;  // in result_.runs
    };

    static bool times_out(const JobRecord& job) { return job.limit_ns > 0 && job.limit_ns < job.duration_ns; }
    int64_t members(const JobRecord& job) const {
        return std::max<int64_t>(1, (job.gpus + node_gpus_ - 1) / node_gpus_);
    }
    int64_t member_gpus(const JobRecord& job) const { return std::min(job.gpus, node_gpus_); }

    int64_t gpu_milli(const JobRecord& job) const { return members(job) > 1 ? kWholeGpu : job.gpu_milli; }

    int64_t min_run_time(const std::string& team) const {
        const auto quota = std::ranges::find(setup_.quotas, team, &model::QuotaSpec::name);
        return quota == setup_.quotas.end() || quota->limits().empty() ? 0 : quota->limits(0).min_run_time();
    }

    Status submit(const JobRecord& job, const std::string& name) {
        const JobId id(job.team, name);
        waiting_[id] = {&job, job.submitted_ns, 0};
        result_.teams.try_emplace(job.team);
        auto spec =
            make_job(id, {.gpus = member_gpus(job), .gpu_milli = gpu_milli(job)}, members(job), job.limit_ns);
        if (job.priority > 0) spec.set_priority(job.priority);
        return cluster_.submit(std::move(spec));
    }

    Status finish(const std::vector<JobId>& ids) {
        for (const auto& id : ids) result_.timed_out += times_out(*running_.extract(id).mapped().job);
        return cluster_.finish(ids);
    }

    // Ignores an attempt that was preempted at the moment at which it started, as record_start() does.
    void record_preemption(const JobId& id, int64_t now) {
        const auto entry = running_.extract(id);
        if (entry.empty()) return;
        auto& run = result_.runs[entry.mapped().run];
        std::erase(ends_[run.ended_ns], id);
        if (ends_[run.ended_ns].empty()) ends_.erase(run.ended_ns);
        run.ended_ns = now;
        run.preempted = true;
        ++result_.preemptions;
        result_.lost_gpu_hours += run.gpus * as_hours(now - run.started_ns);
        waiting_[id] = {entry.mapped().job, now, run.earlier_wait_ns + run.started_ns - run.submitted_ns};
    }

    void record_start(const JobId& id, int64_t now) {
        if (!waiting_.contains(id) || !cluster_.is_running(id)) return;
        const Waiting waited = waiting_.extract(id).mapped();
        const JobRecord& job = *waited.job;
        const int64_t end = now + (times_out(job) ? job.limit_ns : job.duration_ns);
        ends_[end].push_back(id);
        if (const int64_t least = min_run_time(job.team); least > 0 && least < end - now)
            reviews_.insert(now + least);
        running_[id] = {&job, result_.runs.size()};
        const double gpus = static_cast<double>(members(job) * member_gpus(job) * gpu_milli(job)) / kWholeGpu;
        result_.runs.push_back(
            {job.team, members(job) > 1, gpus, waited.since_ns, now, end, waited.earlier_wait_ns});
    }

    const Setup& setup_;
    Cluster cluster_;
    int64_t node_gpus_ = 0;  // of the largest node
    std::map<JobId, Waiting> waiting_;
    std::map<JobId, Running> running_;
    std::map<int64_t, std::vector<JobId>> ends_;  // the running jobs, by end time
    std::set<int64_t> reviews_;                   // the times at which minimum run times end
    HistoryResult result_;
};

}  // namespace

double JobRun::wait_hours() const {
    return as_hours(earlier_wait_ns + started_ns - submitted_ns);
}

Result<HistoryResult> replay_history(const Setup& setup, std::vector<JobRecord> jobs) {
    for (const auto& [team, weight] : setup.weights)
        if (std::ranges::find(jobs, team, &JobRecord::team) == jobs.end())
            return make_error(Code::InvalidArgument, "team {:?} has a weight, but no job in the trace", team);
    for (const auto& quota : setup.quotas)
        if (std::ranges::find(jobs, quota.name(), &JobRecord::team) == jobs.end())
            return make_error(Code::InvalidArgument,
                              "quota {:?} has no job in the trace: a quota applies to the team with its name",
                              quota.name());
    std::ranges::stable_sort(jobs, {}, &JobRecord::submitted_ns);
    const int64_t first = jobs.empty() ? 0 : jobs.front().submitted_ns;
    for (auto& job : jobs) job.submitted_ns -= first;
    return HistoryReplay(setup).run(jobs);
}

}  // namespace drover::server::replay
