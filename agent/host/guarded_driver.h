// SPDX-License-Identifier: Apache-2.0
// A DriverClient that shields tasks from a new executable while `plugin install` tries it out.
//
// During a trial, task runners do not learn that the new instance failed to recover a task or to wait for it,
// since they would end it. Starts wait too, since the old executable might not recover a task of the new one.
//
// Threads: any. No callback runs while the mutex is held.
#pragma once
#include <map>
#include <set>

#include "agent/host/driver_client.h"

namespace drover::agent {

class GuardedDriver : public DriverClient {
 public:
    struct Progress {
        size_t recovered = 0, waiting = 0;
        std::string failure;  // the first task that the new instance failed to recover, and why
    };

    using DriverClient::DriverClient;

    // Puts all instances after the current one on trial.
    void begin_trial();
    Progress trial_progress() const;
    // Resumes the held calls. A rejected instance must already be detached.
    void end_trial(bool accepted);

    void start_task(sdk::TaskConfig config, Done<sdk::StartedTask> done) override;
    void recover_task(sdk::TaskHandle handle, Done<void> done) override;
    std::unique_ptr<OpenCall> wait_task(const std::string& task_id, Done<sdk::ExitResult> done) override;
    void destroy_task(const std::string& task_id, Destroy how, Done<void> done) override;

 private:
    enum class Task { Running, Refused };  // refused: already unrecovered, so a trial does not depend on it
    struct Trial {
        uint64_t old_generation = 0;
        std::set<std::string> waiting, recovered;
        std::string failure;
        std::vector<std::function<void(bool accepted)>> held;
    };

    std::shared_ptr<GuardedDriver> shared_self();
    // These return true if the trial holds the answer back.
    bool record_recovery(const std::string& task_id, uint64_t generation, const Status& status,
                         const Done<void>& done);
    bool record_failed_wait(const std::string& task_id, uint64_t generation, const Error& error,
                            const Done<sdk::ExitResult>& done);

    mutable std::mutex trial_mutex_;
    std::map<std::string, Task> started_;
    std::optional<Trial> trial_;
};

}  // namespace drover::agent
