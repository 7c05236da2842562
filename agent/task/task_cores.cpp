// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_cores.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/task/shared_cores.h"
#include "agent/task/task_scope.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

void TaskCores::update() {
    const auto& tasks = task_.alloc()->allocated_resources().tasks();
    const auto given = tasks.find(task_.name());
    if (given == tasks.end()) return;
    const auto& reserved = given->second.cpu().reserved_cores();
    const bool running = task_.phase() == client::RUNNING && task_.machine().attached();
    const bool active = reserved.empty() ? running : !task_.machine().dead();
    if (!active) return claim_.reset();
    if (claim_) return;
    if (!reserved.empty()) {
        claim_ = task_.deps().cores->reserve({reserved.begin(), reserved.end()});
        return;
    }
    claim_ = task_.deps().cores->watch(task_.on_strand([this] { confine(); }));
    confine();
}

// Updates the task's cpuset. Makes one driver call at a time, so that updates cannot be reordered.
void TaskCores::confine() {
    const auto wanted = task_.deps().cores->now();
    if (!claim_ || confining_ || confined_to_ == wanted) return;
    const auto driver = task_.driver();
    if (!driver) return;
    confining_ = true;
    confined_to_ = wanted;
    const Done<void> done = task_.on_strand([this](const Status& status) {
        confining_ = false;
        if (!status && plugin_lost(status.error()))
            return confined_to_.reset();  // try again when the driver plugin is back
        if (!status && claim_ && confined_to_ != "")
            log::warn(kTaskLog, "a task may run on cores that other tasks have reserved",
                      {{"alloc_id", task_.alloc()->id()},
                       {"task", task_.name()},
                       {"error", status.error().message()}});
        confine();
    });
    // Runs on any thread, and may outlive the runner.
    auto answered = [done, wanted, &deps = task_.deps(), alloc = task_.alloc()->id(),
                     task = task_.name()](Status status) {
        if (status || status.error().code() != Code::Unimplemented) return done(std::move(status));
        run_on(deps.pool,
               [=, &deps] { done(confine_task_scope(deps.client.cgroup_parent(), alloc, task, wanted)); });
    };
    (*driver)->confine_task(task_.record().task_id(), wanted, std::move(answered));
}

// Ends only a watch. Releasing a reservation would let the tasks that are not detached yet onto its cores.
void TaskCores::detach() {
    if (confined_to_) claim_.reset();
}

}  // namespace drover::agent
