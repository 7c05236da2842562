// SPDX-License-Identifier: Apache-2.0
// Releases what a dead task no longer needs: its API socket, its secrets, and its log streams and FIFOs.
//
// No log line may be lost, so the streams are removed only if they were drained after the last exit. Whatever
// remains, as after a full disk or a crash of the agent, is removed with the allocation. A dead task can be
// restarted, and its setup must then wait for the release, which would remove the new files too.
#pragma once
#include <functional>
#include <memory>

#include "agent/task/managed_task.h"

namespace drover::agent {

class TaskCleanup {
 public:
    explicit TaskCleanup(ManagedTask& task) : task_(task) {}

    // Keeps the task's API socket open until release(), or until the next start replaces it.
    void hold_api_socket(std::shared_ptr<const void> socket) { api_socket_ = std::move(socket); }
    bool holds_api_socket() const { return api_socket_ != nullptr; }

    // Moves an exited task's last lines from its FIFOs to its log files, and then calls `done`.
    void flush_logs(std::function<void()> done);
    void set_logs_drained(bool drained) { logs_drained_ = drained; }

    void release();
    bool releasing() const { return releasing_; }
    // Calls `then` when the release in progress has ended. Replaces an earlier callback.
    void after_release(std::function<void()> then) { after_release_ = std::move(then); }

 private:
    ManagedTask& task_;
    std::shared_ptr<const void> api_socket_;
    bool logs_drained_ = false;  // the FIFOs are known to be empty
    bool releasing_ = false;
    std::function<void()> after_release_;
};

}  // namespace drover::agent
