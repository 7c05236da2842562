// SPDX-License-Identifier: Apache-2.0
// Controls the system in which a plugin's tasks run, and counts a task's copies there. Private to the suite.
#pragma once
#include "plugin-sdk/testing/sample_task.h"

namespace drover::sdk::testing {

inline constexpr char kTaskIdVariable[] = "DROVER_TASK_ID";

// Returns how long a change of health may take to arrive: 40 s by default, since plugins poll every 30 s.
inline int64_t health_change_ns(const Bench& bench) {
    return bench.options().call_timeout_ns * 4 / 3;
}

// Makes the system fail, and restores it at the latest when it goes out of scope.
class Outage {
 public:
    enum Kind { Disconnect, Pause };
    // Skips the check if the configuration has no commands for that kind.
    static Verdict configured(const Bench& bench, Kind kind);

    Outage(Bench& bench, Kind kind, std::string task_id = "")
        : bench_(bench), kind_(kind), task_id_(std::move(task_id)) {}
    ~Outage() { (void)end(); }
    Outage(const Outage&) = delete;
    Outage& operator=(const Outage&) = delete;

    Status begin();
    Status end();

 private:
    Bench& bench_;
    const Kind kind_;
    const std::string task_id_;
    bool active_ = false;
};

// Returns true if the agent would repeat a call that has failed with `error`.
bool is_retryable(Bench& bench, const Error& error);
// Repeats `call` while its error is retryable, for as long as a call may take.
Status with_retries(Bench& bench, const std::function<Status()>& call);

// Returns the handle with which an agent looks for a task whose StartTask never returned.
TaskHandle handle_with_id_only(const TaskConfig& task);

// Uses the command `count`. Without one, returns 1 if the task has a process on this machine.
Result<int64_t> count_copies(Bench& bench, const SampleTask& sample);
// Skips the check if count_copies() cannot see a running task.
Verdict copies_are_visible(Bench& bench);
// Fails if the task has a copy left. `after` names what should have removed it.
Verdict expect_no_copy(Bench& bench, const SampleTask& sample, std::string_view after);
// Destroys the task as an agent would, and then calls expect_no_copy(). `after` names what came before.
Verdict destroy_leaves_no_copy(Bench& bench, const SampleTask& sample, std::string_view after);

}  // namespace drover::sdk::testing
