// SPDX-License-Identifier: Apache-2.0
// Watches a task's driver: for the task's exit while the plugin runs, and for the next plugin instance once
// it is lost. A WaitTask call that ends with its plugin is never an exit, since the task outlives the plugin.
// task_recovery.h describes the whole sequence of a relaunch.
#pragma once
#include <memory>
#include <string>

#include <boost/asio/steady_timer.hpp>

#include "agent/task/managed_task.h"

namespace drover::agent {

class TaskStatsReader;

class DriverWatch {
 public:
    DriverWatch(ManagedTask& task, TaskStatsReader& stats)
        : task_(task), stats_(stats), timer_(task.strand()) {}

    // Calls WaitTask, and reports Exited or DriverLost.
    void await_exit(const std::string& task_id);
    void cancel_await_exit() { wait_call_.reset(); }
    // Reports DriverReady once a plugin instance is up that has not refused the task.
    void await_driver();

    // Lets the next await_driver() begin without a delay.
    void reset_backoff() { attempts_ = 0; }
    void task_recovered();
    void task_refused_by(uint64_t generation) { refused_by_ = generation; }
    void detach();

 private:
    void wait_answered(const std::string& task_id, const Result<sdk::ExitResult>& result);
    void subscribe_later();
    void subscribe();

    ManagedTask& task_;
    TaskStatsReader& stats_;
    std::unique_ptr<OpenCall> wait_call_;
    std::unique_ptr<OpenCall> subscription_;  // to the driver's new instances
    uint64_t subscription_serial_ = 0;        // identifies the current subscription's callbacks
    int attempts_ = 0;                        // to subscribe, since the last start or recovery
    bool absence_reported_ = false;           // a task event says that the driver is not installed
    uint64_t refused_by_ = 0;                 // the generation that could not take the task over
    boost::asio::steady_timer timer_;
};

}  // namespace drover::agent
