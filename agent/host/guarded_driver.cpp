// SPDX-License-Identifier: Apache-2.0
#include "agent/host/guarded_driver.h"

namespace drover::agent {

std::shared_ptr<GuardedDriver> GuardedDriver::shared_self() {
    return std::static_pointer_cast<GuardedDriver>(shared_from_this());
}

void GuardedDriver::begin_trial() {
    Trial trial;
    trial.old_generation = status().generation;
    const std::lock_guard lock(trial_mutex_);
    for (const auto& [id, state] : started_)
        if (state == Task::Running) trial.waiting.insert(id);
    trial_ = std::move(trial);
}

GuardedDriver::Progress GuardedDriver::trial_progress() const {
    const std::lock_guard lock(trial_mutex_);
    return trial_ ? Progress{trial_->recovered.size(), trial_->waiting.size(), trial_->failure} : Progress();
}

void GuardedDriver::end_trial(bool accepted) {
    std::optional<Trial> trial;
    {
        const std::lock_guard lock(trial_mutex_);
        trial.swap(trial_);
    }
    if (trial)
        for (const auto& resume : trial->held) resume(accepted);
}

void GuardedDriver::start_task(sdk::TaskConfig config, Done<sdk::StartedTask> done) {
    {
        const std::lock_guard lock(trial_mutex_);
        if (trial_) return trial_->held.push_back([this, config, done](bool) { start_task(config, done); });
    }
    auto answered = [self = shared_self(), id = config.id,
                     done = std::move(done)](Result<sdk::StartedTask> task) {
        if (task) {
            const std::lock_guard lock(self->trial_mutex_);
            self->started_[id] = Task::Running;
        }
        done(std::move(task));
    };
    DriverClient::start_task(std::move(config), std::move(answered));
}

void GuardedDriver::recover_task(sdk::TaskHandle handle, Done<void> done) {
    if (!handle.driver_state.empty()) {  // otherwise the start was interrupted, and the task may not exist
        const std::lock_guard lock(trial_mutex_);
        started_.emplace(handle.config.id, Task::Running);
    }
    auto answered = [self = shared_self(), id = handle.config.id, generation = status().generation,
                     done = std::move(done)](Status recovered) {
        if (!self->record_recovery(id, generation, recovered, done)) done(std::move(recovered));
    };
    DriverClient::recover_task(std::move(handle), std::move(answered));
}

bool GuardedDriver::record_recovery(const std::string& task_id, uint64_t generation, const Status& status,
                                    const Done<void>& done) {
    const std::lock_guard lock(trial_mutex_);
    const bool on_trial = trial_ && (generation == 0 || generation != trial_->old_generation);
    if (status) {
        started_[task_id] = Task::Running;
        if (on_trial) trial_->waiting.erase(task_id);
        if (on_trial) trial_->recovered.insert(task_id);
        return false;
    }
    if (plugin_down(status.error())) return false;  // the call was not made, and the runner repeats it
    const auto task = started_.find(task_id);
    const bool running = task != started_.end() && task->second == Task::Running;
    if (!on_trial) {
        if (running && !outcome_unknown(status.error())) task->second = Task::Refused;
        if (trial_ && !outcome_unknown(status.error())) trial_->waiting.erase(task_id);
        return false;
    }
    if (running && trial_->failure.empty())
        trial_->failure = fmt::format("task {}: {}", task_id, status.error().message());
    trial_->held.push_back([status, done](bool accepted) {
        done(accepted ? status : Status(Error(Code::Unavailable, "the plugin is being rolled back")));
    });
    return true;
}

std::unique_ptr<OpenCall> GuardedDriver::wait_task(const std::string& task_id, Done<sdk::ExitResult> done) {
    auto answered = [weak = weak_from_this(), task_id, generation = status().generation,
                     done = std::move(done)](Result<sdk::ExitResult> exit) {
        const auto self = std::static_pointer_cast<GuardedDriver>(weak.lock());
        if (exit || !self || !self->record_failed_wait(task_id, generation, exit.error(), done))
            done(std::move(exit));
    };
    return DriverClient::wait_task(task_id, std::move(answered));
}

bool GuardedDriver::record_failed_wait(const std::string& task_id, uint64_t generation, const Error& error,
                                       const Done<sdk::ExitResult>& done) {
    const std::lock_guard lock(trial_mutex_);
    if (!trial_ || generation == trial_->old_generation || plugin_lost(error) || !started_.contains(task_id))
        return false;
    if (trial_->failure.empty())
        trial_->failure = fmt::format("task {}: WaitTask failed: {}", task_id, error.message());
    trial_->held.emplace_back([error, done](bool accepted) {
        done(accepted ? error : Error(Code::Unavailable, "the plugin is being rolled back"));
    });
    return true;
}

void GuardedDriver::destroy_task(const std::string& task_id, Destroy how, Done<void> done) {
    {
        const std::lock_guard lock(trial_mutex_);
        started_.erase(task_id);
        if (trial_) trial_->waiting.erase(task_id);
    }
    DriverClient::destroy_task(task_id, how, std::move(done));
}

}  // namespace drover::agent
