// SPDX-License-Identifier: Apache-2.0
#include "agent/host/crash_policy.h"

#include <utility>

namespace drover::agent {

CrashPolicy::Verdict CrashPolicy::record(const CrashReport& crash, const Tasks& tasks, int64_t now_ns) {
    const auto last_start_ns = std::exchange(last_start_ns_, std::nullopt);
    std::string message = "Driver plugin " + crash.summary();
    Verdict verdict;
    if (crash.task_id.empty()) {
        // The exception's text may belong to any job.
        if (!crash.exception.empty()) message += " after an uncaught exception (see the agent's log)";
        message += crash.trace();
        // A task keeps few events, and repeating this one would displace the others.
        if (std::exchange(last_broadcast_, message) != message) notified_.clear();
        for (const auto& [id, workload] : tasks)
            if (!notified_.contains(id)) verdict.events[id] = message;
        if (!verdict.events.empty()) notified_ = tasks;
        // A new task may have crashed one of the plugin's own threads. Its restart policy limits the rate.
        verdict.caused_by_task = last_start_ns && now_ns - *last_start_ns < kRecentStartNs;
        return verdict;
    }
    if (!crash.exception.empty()) message += " after an uncaught exception: " + crash.exception;
    verdict.events[crash.task_id] = message + crash.trace();
    verdict.caused_by_task = true;

    if (crashes_.size() >= kEntriesMax) crashes_.clear();
    const int count = ++crashes_[{crash.task_id, crash.call}];
    std::erase_if(paused_, [&](const auto& entry) { return entry.second.until_ns <= now_ns; });
    const auto task = tasks.find(crash.task_id);
    if (task != tasks.end() && (crash.call == "StartTask" || count >= kCrashesMax))
        paused_[task->second] = {now_ns + kStartPauseNs, crash.summary() + crash.trace()};
    return verdict;
}

Status CrashPolicy::admit_start(const std::string& workload, int64_t now_ns) {
    if (const auto pause = paused_.find(workload);
        pause != paused_.end() && now_ns < pause->second.until_ns) {
        return make_error(Code::FailedPrecondition,
                          "starts of this task are refused for {}, because the driver plugin {}",
                          format_duration(kStartPauseNs), pause->second.reason)
            .with_retry(Retry::Yes);
    }
    last_start_ns_ = now_ns;
    return {};
}

Status CrashPolicy::admit(std::string_view call, const std::string& task_id) const {
    const auto count = crashes_.find({task_id, std::string(call)});
    if (count == crashes_.end() || count->second < kCrashesMax) return {};
    return make_error(Code::Internal,
                      "{} is disabled for this task, because it crashed the driver plugin {} times", call,
                      count->second);
}

}  // namespace drover::agent
