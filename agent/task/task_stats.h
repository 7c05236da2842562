// SPDX-License-Identifier: Apache-2.0
// Reads a task's resource usage from its driver: samples, disk usage and OOM kills. The stream of samples is
// open only while there are requests, so that an unobserved task costs nothing.
#pragma once
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "agent/task/managed_task.h"

namespace drover::agent {

class TaskStatsReader {
 public:
    explicit TaskStatsReader(ManagedTask& task) : task_(task), first_sample_timer_(task.strand()) {}

    // Returns the newest sample. The first call opens the stream, which closes some time after the last one.
    void sample(std::function<void(Result<sdk::TaskStats>)> done);
    // Reports what the driver stores for the task outside the allocation's directory.
    void disk_usage(std::function<void(sdk::TaskStorage)> done);
    // Asks the driver for the task's OOM kills. The machine adds an event for new ones.
    void check_oom_kills();
    void report_oom_kills(const std::string& task_id, const sdk::ExitResult& exit);

    // Closes the stream, and fails the waiting requests.
    void task_exited();
    void detach() { stream_.reset(); }

 private:
    void open_stream();
    void answer_all(const Result<sdk::TaskStats>& result);
    Error not_running() const;

    ManagedTask& task_;
    std::unique_ptr<OpenCall> stream_;
    std::optional<sdk::TaskStats> sample_;
    std::vector<std::function<void(Result<sdk::TaskStats>)>> waiting_;
    boost::asio::steady_timer first_sample_timer_;
    bool silent_ = false;          // the open stream did not deliver its first sample in time
    int64_t last_request_ns_ = 0;  // monotonic
    sdk::TaskStorage storage_;     // the last known
};

}  // namespace drover::agent
