// SPDX-License-Identifier: Apache-2.0
// Enforces reserved CPU cores: a task holds its cores until it is dead, and all other tasks are confined to
// the rest.
#include <boost/asio/thread_pool.hpp>

#include "agent/task/shared_cores.h"
#include "agent/task/task_runner.h"
#include "agent/task/task_scope.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

void TaskRunner::update_cores() {
    const auto& tasks = alloc_->allocated_resources().tasks();
    const auto given = tasks.find(name_);
    if (given == tasks.end()) return;
    const auto& reserved = given->second.cpu().reserved_cores();
    const bool active = reserved.empty()
                            ? machine_->record().phase() == client::RUNNING && machine_->attached()
                            : !machine_->dead();
    if (!active) return cores_.reset();
    if (cores_) return;
    if (!reserved.empty()) {
        cores_ = deps_.cores->reserve({reserved.begin(), reserved.end()});
        return;
    }
    cores_ = deps_.cores->watch(on_strand([](TaskRunner& self) { self.confine(); }));
    confine();
}

// Updates the task's cpuset. Makes one driver call at a time, so that updates cannot be reordered.
void TaskRunner::confine() {
    const auto wanted = deps_.cores->now();
    if (!cores_ || confining_ || confined_to_ == wanted) return;
    const auto found = driver();
    if (!found) return;
    confining_ = true;
    confined_to_ = wanted;
    const Done<void> done = on_strand([](TaskRunner& self, Status status) {
        self.confining_ = false;
        if (!status && plugin_lost(status.error()))
            return self.confined_to_.reset();  // try again when the driver plugin is back
        if (!status && self.cores_ && self.confined_to_ != "")
            log::warn(
                kTaskLog, "a task may run on cores that other tasks have reserved",
                {{"alloc_id", self.alloc_->id()}, {"task", self.name_}, {"error", status.error().message()}});
        self.confine();
    });
    (*found)->confine_task(machine_->record().task_id(), wanted,
                           [done, wanted, &deps = deps_, alloc = alloc_->id(), task = name_](Status status) {
                               if (status || status.error().code() != Code::Unimplemented)
                                   return done(std::move(status));
                               run_on(deps.pool, [=, &deps] {
                                   done(confine_task_scope(deps.client.cgroup_parent(), alloc, task, wanted));
                               });
                           });
}

}  // namespace drover::agent
