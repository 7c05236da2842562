// SPDX-License-Identifier: Apache-2.0
#include "agent/task/managed_task.h"

#include <random>

#include "base/clock.h"
#include "model/status.h"

namespace drover::agent {

TaskMachine::Tick current_tick() {
    thread_local std::mt19937_64 random(std::random_device{}());
    return {unix_now(), random()};
}

ManagedTask::ManagedTask(const TaskDeps& deps, Strand strand, std::shared_ptr<const model::Allocation> alloc,
                         std::string name)
    : deps_(deps), strand_(std::move(strand)), name_(std::move(name)) {
    set_alloc(std::move(alloc));
}

void ManagedTask::set_alloc(std::shared_ptr<const model::Allocation> alloc) {
    alloc_ = std::move(alloc);
    group_ = model::find_group(alloc_->job(), alloc_->task_group());
    DROVER_ASSERT(group_ != nullptr);  // checked by alloc_runner
    task_ = model::find_task(*group_, name_);
    DROVER_ASSERT(task_ != nullptr);
}

std::function<void(const boost::system::error_code&)> ManagedTask::on_expiry(std::function<void()> f) {
    return [weak = weak_from_this(), f = std::move(f)](const boost::system::error_code& cancelled) {
        const auto self = weak.lock();
        if (!cancelled && self && !self->detached_) f();
    };
}

Status ManagedTask::check_attached() const {
    if (machine_->attached()) return {};
    return make_error(Code::Unavailable, "task {:?} cannot be reached: its driver {:?} is not running", name_,
                      task_->driver());
}

void ManagedTask::fail(model::TaskEvent why) {
    why.set_fails_task(true);
    input(task_event::Kill{{std::move(why)}});
}

std::string ManagedTask::hook_state(const std::string& hook) const {
    const auto found = record().hooks().find(hook);
    return found == record().hooks().end() ? std::string() : found->second;
}

void ManagedTask::set_hook_state(const std::string& hook, const std::string& what) {
    input(task_event::Remember{hook, what});
}

}  // namespace drover::agent
