// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_runner.h"

#include "agent/common/failpoint.h"
#include "agent/integrations/common/tokens.h"
#include "agent/store/store.h"
#include "agent/task/adopted.h"
#include "agent/task/task_reaper.h"
#include "agent/task/task_spec.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

TaskRunner::TaskRunner(const TaskDeps& deps, Strand strand, std::shared_ptr<const model::Allocation> alloc,
                       std::string name, std::function<void()> changed, StartCheck start_check)
    : ManagedTask(deps, std::move(strand), std::move(alloc), std::move(name)),
      changed_(std::move(changed)),
      starter_(*this, std::move(start_check), contexts_, hooks_, cleanup_, cores_, watch_) {}

// ---- creating the machine

TaskSpec TaskRunner::spec() const {
    TaskSpec spec = make_task_spec(*alloc(), group(), task(), deps().client.max_kill_timeout());
    spec.boot_id = deps().boot_id;
    spec.redact = alloc_redactor(deps().tokens, alloc()->id());
    return spec;
}

void TaskRunner::begin_fresh(const std::string& boot_id) {
    TaskSpec then = spec();
    then.boot_id = boot_id;
    machine_ = std::make_unique<TaskMachine>(TaskMachine::fresh(std::move(then), current_tick()));
    machine_->set_spec(spec());
}

void TaskRunner::begin_loaded(client::TaskRecord record) {
    machine_ = std::make_unique<TaskMachine>(TaskMachine::loaded(spec(), std::move(record)));
    update_reaper();
    // A task that waits for its gate may have run before, under drover or under Nomad.
    if (machine_->begun() || started() || !hook_state(kNomadLeftovers).empty()) hooks_.mark_begun();
    contexts_.restore_user();
    for (const auto& event : machine_->record().state().events())
        logged_until_ns_ = std::max(logged_until_ns_, event.time());
}

void TaskRunner::begin_adopted(const std::string& task_id) {
    begin_fresh(deps().boot_id);
    client::TaskRecord record = machine_->record();
    record.set_phase(client::STARTING);
    record.set_task_id(task_id);
    deps().store.put_task(alloc()->id(), name(), record);
    begin_loaded(std::move(record));
}

void TaskRunner::begin_ended(const model::TaskState& state) {
    begin_fresh(deps().boot_id);
    client::TaskRecord record = machine_->record();
    record.set_phase(client::DEAD);
    *record.mutable_state() = state;
    deps().store.put_task(alloc()->id(), name(), record);
    begin_loaded(std::move(record));
}

// ---- events

void TaskRunner::input(const TaskInput& event) {
    if (detached_) return;
    const bool was_dead = machine_->dead();
    const auto before = hooks_.lifecycle_state();
    for (auto& action : machine_->step(event, current_tick())) actions_.push_back(std::move(action));
    log_events();
    update_reaper();
    if (machine_->dead() && !was_dead) cleanup_.release();
    if (phase() != client::SETUP && phase() != client::STARTING) starter_.finish();
    hooks_.notify(before);
    cores_.update();
    perform_actions();
}

void TaskRunner::log_events() {
    const int64_t before = logged_until_ns_;
    for (const auto& event : record().state().events()) {
        if (event.time() <= before) continue;
        logged_until_ns_ = std::max(logged_until_ns_, event.time());
        log::info(kTaskLog, "Task event",
                  {{"alloc_id", alloc()->id()},
                   {"task", name()},
                   {"type", event.type()},
                   {"msg", event.display_message()},
                   {"failed", event.fails_task()}});
    }
}

// Tells the TaskReaper which instance this runner manages, and whether a driver call keeps failing.
void TaskRunner::update_reaper() {
    std::optional<PluginProblem> problem;
    if (const auto& failing = machine_->problem()) {
        problem.emplace();
        problem->set_kind(phase() == client::EXITED ? PluginProblem::TASK_NOT_REMOVED
                                                    : PluginProblem::TASK_UNREACHABLE);
        problem->set_plugin(task().driver());
        problem->set_alloc_id(alloc()->id());
        problem->set_task(name());
        problem->set_error(failing->error);
        problem->set_since(failing->since_ns);
    }
    deps().reaper->track(alloc()->id(), name(), machine_->holds_instance() ? record().task_id() : "",
                         std::move(problem));
}

void TaskRunner::update(std::shared_ptr<const model::Allocation> alloc) {
    set_alloc(std::move(alloc));
    if (!machine_) return;  // not begun yet
    machine_->set_spec(spec());
    hooks_.update();
}

void TaskRunner::detach() {
    detached_ = true;
    actions_.clear();
    watch_.detach();
    stats_.detach();
    hooks_.detach();
    cores_.detach();
    timer_.cancel();
    starter_.detach();
}

// ---- actions

void TaskRunner::perform_actions() {
    while (!actions_.empty() && !storing_ && !detached_) {
        const TaskAction action = std::move(actions_.front());
        actions_.pop_front();
        std::visit([this](const auto& a) { perform(a); }, action);
    }
}

void TaskRunner::perform(const task_action::Persist& action) {
    storing_ = true;
    const auto stored = action.phase;
    if (stored == client::STARTING) failpoint("before_intent");
    if (stored == client::RUNNING) failpoint("after_start");
    if (stored == client::EXITED) failpoint("after_exit");
    deps().store.put_task(alloc()->id(), name(), action.record, on_strand([this, stored] {
                              if (stored == client::STARTING) failpoint("after_intent");
                              if (stored == client::RUNNING) failpoint("after_handle");
                              if (stored == client::EXITED) failpoint("exit_stored");
                              storing_ = false;
                              perform_actions();
                          }));
}

void TaskRunner::perform(const task_action::ArmTimer& action) {
    const uint64_t serial = ++timer_serial_;
    timer_.expires_after(std::chrono::nanoseconds(std::max<int64_t>(0, action.delay_ns)));
    timer_.async_wait(on_expiry([this, serial] {
        if (timer_serial_ == serial) input(task_event::TimerFired{});
    }));
}

void TaskRunner::perform(const task_action::Destroy& action) {
    watch_.cancel_await_exit();
    destroyer_.destroy(action.task_id);
}

// ---- requests of hooks and users

void TaskRunner::restart(const std::string& reason, bool counts) {
    if (phase() != client::RUNNING) return;
    if (restart_ && !counts) return restart_(reason);
    input(task_event::Restart{reason, false, counts});
}

Result<std::unique_ptr<ports::ExecSession>> TaskRunner::exec(const sdk::ExecRequest& request) {
    if (phase() != client::RUNNING)
        return make_error(Code::FailedPrecondition, "task {:?} is not running.", name());
    DROVER_CHECK(check_attached());
    DROVER_TRY(const auto found, driver());
    return found->exec_streaming(record().task_id(), request);
}

void TaskRunner::ask_logs_disabled(std::function<void(bool)> done) const {
    const auto found = driver();
    if (task().log_config().disabled() || !found) return done(task().log_config().disabled());
    (*found)->capabilities(
        [done](const Result<sdk::Capabilities>& able) { done(able && able->disable_log_collection); });
}

}  // namespace drover::agent
