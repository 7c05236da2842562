// SPDX-License-Identifier: Apache-2.0
// The server's timers, histograms and counters since the process started, as Cluster.Metrics reports them.
// Thread-safe, with bounded memory.
#pragma once
#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace drover::cluster {
class MetricsResponse;
}

namespace drover::model {
class Evaluation;
}

namespace drover::server {

class Runtime;

class ServerMetrics {
 public:
    // Exported as summaries in milliseconds, with quantiles over the last minute.
    enum class Timer {
        BrokerWait,
        BrokerProcess,
        BrokerResponse,
        ScheduleService,
        ScheduleBatch,
        ScheduleSystem,
        ScheduleSysBatch,
        PlanSubmit,
        PlanEvaluate,
        PlanApply,
        Commit,
        LastContact,
        FsmApply,
        FsmRestore,
        SnapshotPersist,
        JobRegister,
        JobDeregister,
        NodeRegister,
        NodeUpdateStatus,
        NodeUpdateAllocs,
        End
    };
    // Exported as histograms in seconds, which can be aggregated across servers and time.
    enum class Latency { Placement, Start, End };
    enum class Count {
        Terms,
        NodesRejected,
        TracesSent,
        TracesDropped,
        RpcRequests,
        RpcErrors,
        RpcQueries,
        RpcConnections,
        End
    };

    explicit ServerMetrics(Runtime& runtime) : runtime_(runtime) {}
    static Timer scheduling(std::string_view job_type);
    // Returns the timer of an RPC such as "drover.cluster.Job.Register", if it has one.
    static std::optional<Timer> rpc_timer(std::string_view method);

    void observe(Timer timer, int64_t ns);
    void observe(Timer timer, int64_t ns, const model::Evaluation& eval);  // also records it for the job
    void since(Timer timer, int64_t mono);
    void observe(Latency latency, int64_t ns);
    void add(Count count, uint64_t more = 1) { counts_[static_cast<size_t>(count)] += more; }
    void set_last_backup(int64_t unix_ns) { last_backup_ = unix_ns; }
    int64_t last_backup() const { return last_backup_; }

    void write(cluster::MetricsResponse& out) const;
    // Writes the evaluations' timers with the labels of their jobs, and forgets those that are unchanged
    // since the previous call. It therefore serves one reader, the agent's exporter.
    void write_job_timers(cluster::MetricsResponse& out);

 private:
    using Labels = std::map<std::string, std::string>;
    static constexpr std::array kBoundsSeconds = {0.005, 0.01, 0.025, 0.05, 0.1,  0.25,  0.5,   1.0,
                                                  2.5,   5.0,  10.0,  30.0, 60.0, 300.0, 900.0, 3600.0};
    struct Sample {
        int64_t at = 0;
        double value = 0;
    };
    struct Summary {
        uint64_t count = 0;
        double sum = 0, sum_of_squares = 0, min = 0, max = 0;
        std::vector<Sample> newest;  // ring buffer

        void add(Sample sample, size_t samples_max);
        void write(const std::string& name, const Labels& labels, cluster::MetricsResponse& out) const;
    };
    struct JobTimer {
        Summary summary;
        bool written = false;
    };
    struct Histogram {
        // the number of samples in each bucket; not cumulative
        std::array<uint64_t, kBoundsSeconds.size() + 1> within{};
        Summary summary;
    };
    void write_summary(size_t index, cluster::MetricsResponse& out) const;
    void write_histogram(size_t index, cluster::MetricsResponse& out) const;

    Runtime& runtime_;
    mutable std::mutex mutex_;
    std::array<Summary, static_cast<size_t>(Timer::End)> summaries_;
    std::map<std::pair<Timer, Labels>, JobTimer> job_timers_;
    std::array<Histogram, static_cast<size_t>(Latency::End)> histograms_;
    std::array<std::atomic<uint64_t>, static_cast<size_t>(Count::End)> counts_{};
    std::atomic<int64_t> last_backup_{0};  // Unix time in ns, or 0 if no backups are scheduled
};

}  // namespace drover::server
