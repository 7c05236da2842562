// SPDX-License-Identifier: Apache-2.0
// Replays workloads through the server's scheduler, batch queue and state machine. Equal inputs give equal
// results. Pure.
#pragma once
#include <functional>
#include <map>

#include "proto/model/operator.pb.h"
#include "proto/model/quota.pb.h"
#include "simulator/replay/trace_files.h"

namespace drover::server::replay {

struct Setup {
    std::vector<NodeSpec> nodes;
    model::SchedulerConfiguration config;
    std::map<std::string, double> weights;  // fair-share weights, by team
    std::vector<model::QuotaSpec> quotas;   // each is for the team with its name, in the region `global`
    uint64_t seed = 1;
    std::function<void(size_t done, size_t total)> progress = [](size_t, size_t) {};

    int64_t gpus() const;
};

struct FillResult {
    struct Step {
        double requested_percent, allocated_percent;  // of the cluster's GPU capacity
    };
    std::vector<Step> steps;  // one after each task; never empty
    size_t placed = 0;
};

// Submits the tasks in random order, and then random copies of them, until they request `percent` of the GPU
// capacity. No task ends, and one that does not fit is dropped (Weng et al., USENIX ATC 2023).
Result<FillResult> fill_cluster(const Setup& setup, const std::vector<TaskSpec>& tasks, int64_t percent);

// One attempt of a job. Times count from the first submission.
struct JobRun {
    std::string team;
    bool gang = false;
    double gpus = 0;  // as allocated
    // A preempted job is submitted again at once.
    int64_t submitted_ns = 0, started_ns = 0, ended_ns = 0;
    int64_t earlier_wait_ns = 0;  // before the earlier attempts
    bool preempted = false;

    double wait_hours() const;
};

struct WaitStats {
    size_t jobs = 0;
    double mean = 0, p95 = 0, max = 0;  // hours
};

// The time for which a team had a waiting job that fitted into the unused part of its guarantee, in hours.
struct GuaranteeWait {
    double total = 0, longest = 0;
};

struct HistoryResult {
    std::vector<JobRun> runs;  // in order of start
    size_t never_started = 0, timed_out = 0, preemptions = 0;
    int64_t length_ns = 0;      // until the last job ended
    double lost_gpu_hours = 0;  // of preempted attempts
    WaitStats all, gangs;
    std::map<std::string, WaitStats> teams;
    std::map<std::string, GuaranteeWait> guarantees;  // by team
};

// Submits each job at its time, in its team's namespace, and runs until all have ended. A job with more GPUs
// than the largest node is a gang of whole nodes. A preempted job starts again from the beginning.
Result<HistoryResult> replay_history(const Setup& setup, std::vector<JobRecord> jobs);

}  // namespace drover::server::replay
