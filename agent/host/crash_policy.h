// SPDX-License-Identifier: Apache-2.0
// Decides which tasks are told about a driver's crash, and refuses the calls that keep crashing it, so that
// one job cannot keep the driver down for others. The state is in memory only. Not thread-safe.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "agent/host/crash_report.h"
#include "base/clock.h"
#include "base/result.h"

namespace drover::agent {

class CrashPolicy {
 public:
    static constexpr int kCrashesMax = 3;                   // per task and call
    static constexpr int64_t kStartPauseNs = 30 * kSecond;  // for a workload that crashed the driver
    static constexpr int64_t kRecentStartNs = 10 * kSecond;
    static constexpr size_t kEntriesMax = 4096;

    // Maps task IDs to workloads. A workload identifies one task of a job across all its allocations.
    using Tasks = std::map<std::string, std::string>;
    struct Verdict {
        std::map<std::string, std::string> events;  // messages by task ID
        bool caused_by_task = false;                // if so, backing off would only delay other tasks
    };
    // `tasks` are those that the driver was running or starting.
    Verdict record(const CrashReport& crash, const Tasks& tasks, int64_t now_ns);

    // These return an error if the call must not be sent to the driver.
    Status admit_start(const std::string& workload, int64_t now_ns);
    Status admit(std::string_view call, const std::string& task_id) const;

 private:
    struct Pause {
        int64_t until_ns;
        std::string reason;
    };
    std::map<std::string, Pause> paused_;                         // by workload
    std::map<std::pair<std::string, std::string>, int> crashes_;  // by task ID and call
    std::optional<int64_t> last_start_ns_;                        // since the previous crash
    std::string last_broadcast_;
    Tasks notified_;  // the tasks that have received last_broadcast_
};

}  // namespace drover::agent
