// SPDX-License-Identifier: Apache-2.0
// Enforces reserved CPU cores for one task. A task that reserves cores holds them until it is dead. Any other
// task is confined to the remaining cores while it runs.
#pragma once
#include <memory>
#include <optional>
#include <string>

#include "agent/task/managed_task.h"

namespace drover::agent {

class TaskCores {
 public:
    explicit TaskCores(ManagedTask& task) : task_(task) {}

    // Follows the machine's state. Call it after each step.
    void update();
    // Notes the shared cores that the driver is told to start the task on.
    void starts_on(const std::string& cpus) { confined_to_ = cpus; }
    void detach();

 private:
    void confine();

    ManagedTask& task_;
    std::shared_ptr<void> claim_;             // from SharedCores: a reservation, or a watch of the rest
    std::optional<std::string> confined_to_;  // unset if unknown, as after a restart of the agent
    bool confining_ = false;
};

}  // namespace drover::agent
