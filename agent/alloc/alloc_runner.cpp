// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/alloc_runner.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/alloc/alloc_spec.h"
#include "agent/alloc/docker_routing.h"
#include "agent/alloc/node_fault.h"
#include "agent/common/client_config.h"
#include "agent/common/failpoint.h"
#include "agent/integrations/common/tokens.h"
#include "agent/logs/logd_client.h"
#include "agent/network/alloc_network.h"
#include "agent/services/node_services.h"
#include "agent/task/events.h"
#include "agent/task/task_scope.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/sys/proc.h"
#include "model/status.h"

namespace drover::agent {
namespace {

std::string error_text(const Status& status) {
    return status ? std::string() : status.error().message();
}

}  // namespace

AllocRunner::AllocRunner(const Deps& deps, std::shared_ptr<const model::Allocation> alloc,
                         Callbacks callbacks)
    : deps_(deps),
      strand_(boost::asio::make_strand(deps_.io)),
      alloc_(std::move(alloc)),
      id_(alloc_->id()),
      callbacks_(std::move(callbacks)),
      dir_(deps_.client.alloc_dir(), id_, deps_.client.alloc_mounts_dir()),
      machine_(spec()),
      timer_(strand_),
      keeps_disk_(may_hand_over_disk(*alloc_)) {}

AllocRunner::~AllocRunner() = default;

// ---- beginning

void AllocRunner::begin_new(const Orphans& orphans) {
    make_tasks({}, orphans, deps_.boot_id);
    input(alloc_event::Begin{deps_.boot_id, received_at_ns_});
}

void AllocRunner::begin_loaded(const Store::StoredAlloc& stored, const Orphans& orphans) {
    earlier_services_ = deps_.services.hold();
    client::AllocRecord record = *stored.alloc;
    record.clear_alloc();
    make_tasks(stored.tasks, orphans, record.boot_id());
    machine_ = AllocMachine(spec(), std::move(record));
    input(alloc_event::Restarted{});
}

void AllocRunner::make_tasks(const StoredTasks& stored, const Orphans& orphans, const std::string& boot_id) {
    std::vector<HookRunner::Entry> rows;
    for (const auto& hook : deps_.hooks)
        rows.push_back({hook.name, [this, &hook] { return hook.make(*this); }});
    hooks_ = std::make_shared<HookRunner>(strand_, std::move(rows));
    const auto* group = model::find_group(alloc_->job(), alloc_->task_group());
    if (group == nullptr) return;
    for (const auto& task : group->tasks()) {
        const auto& name = task.name();
        auto& runner = tasks_[name];
        runner = std::make_shared<TaskRunner>(
            deps_.tasks, strand_, alloc_, name, [this] { evaluate_soon(); },
            [this, name](Done done) { check_start(name, std::move(done)); });
        runner->set_deadline_source([this] { return machine_.deadline(unix_now()); });
        runner->set_restart_handler([this, name](const std::string& reason) {
            input(alloc_event::Restart{{name}, reason});
        });
        const auto record = stored.find(name);
        const auto orphan = orphans.find(name);
        const auto known = alloc_->task_states().find(name);  // by the servers: our state file was lost
        if (record != stored.end())
            runner->begin_loaded(*record->second);
        else if (orphan != orphans.end())
            runner->begin_adopted(orphan->second);
        else if (known != alloc_->task_states().end() && known->second.state() == model::kTaskStateDead)
            runner->begin_ended(known->second);
        else
            runner->begin_fresh(boot_id);
    }
    if (abandon_allowed_ || alloc_->desired_transition().force_stop()) allow_abandon();
}

// ---- the machine

AllocSpec AllocRunner::spec() const {
    const auto& client = deps_.client;
    return make_alloc_spec(*alloc_, client.has_urgent_stop_timeout() ? client.urgent_stop_timeout()
                                                                     : kUrgentStopTimeoutDefaultNs);
}

std::vector<TaskView> AllocRunner::views() const {
    std::vector<TaskView> out;
    for (const auto& [name, task] : tasks_) out.push_back(view_of(task->task(), task->machine()));
    return out;
}

void AllocRunner::input(const AllocInput& event) {
    if (detached_) return;
    const int64_t now = unix_now();
    machine_.follow_clock(deps_.boot_id, now - sys::clock_ns(CLOCK_BOOTTIME), now);
    const auto actions = machine_.step(event, views(), now);
    over_ = terminal();
    for (const auto& action : actions) std::visit([this](const auto& a) { perform(a); }, action);
    if (shutting_down_) stopped_for_shutdown_ = machine_.stopped_for_shutdown(views());
    if (earlier_services_ && machine_.phase() >= AllocMachine::Phase::Live &&
        std::ranges::none_of(views(),
                             [](const auto& task) { return task.held && !task.attached && !task.killing; })) {
        if (!detached_) hooks_->recovered();
        earlier_services_.reset();
    }
}

void AllocRunner::evaluate_soon() {
    if (std::exchange(evaluation_posted_, true)) return;
    on_strand([](AllocRunner& self) {
        self.evaluation_posted_ = false;
        self.input(alloc_event::TasksChanged{self.deps_.services.results.healthy(self.id_)});
    })();
}

void AllocRunner::perform(const alloc_action::Persist& action) {
    deps_.store.put_alloc(action.record, *alloc_,
                          on_strand([](AllocRunner& self) { self.input(alloc_event::Stored{}); }));
}

void AllocRunner::perform(const alloc_action::BuildDirs&) {
    failpoint("alloc_stored");
    auto built = on_strand([](AllocRunner& self, const Status& status) {
        failpoint("dirs_built");
        self.input(alloc_event::DirsBuilt{error_text(status)});
    });
    if (const auto fault = deps_.store.fault(); !fault.empty())
        return built(Error(Code::Unavailable, events::unwritable_state(fault)));
    const bool limited = required_isolation(alloc_->isolation()) == Isolation::Restricted;
    run_on(deps_.pool, [dir = dir_, built, limited, size_mb = disk_size_mb()]() mutable {
        const Status mounted = limited ? dir.limit_size(size_mb) : Status();
        built(mounted ? dir.build() : mounted);
    });
}

void AllocRunner::perform(const alloc_action::SendToTask& action) {
    tasks_.at(action.task)->input(action.input);
    evaluate_soon();
}

void AllocRunner::perform(const alloc_action::WarnTask& action) {
    tasks_.at(action.task)->signaller().warn(action.signal, action.reason, action.key);
}

void AllocRunner::perform(const alloc_action::ArmTimer& action) {
    timer_.expires_after(std::chrono::nanoseconds(action.delay_ns));
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& ec) {
        if (const auto self = weak.lock(); !ec && self) self->input(alloc_event::TimerFired{});
    });
}

// ---- its hooks

void AllocRunner::perform(const alloc_action::PrepareHooks&) {
    hooks_->prestart(on_strand([](AllocRunner& self, size_t row, const Status& status) {
        self.log_hook("prestart hook failed", row, status);
        if (!status && self.deps_.hooks[row].blame == HookBlame::Node && !self.has_run() &&
            events::is_node_error(status.error()))
            self.emit_event(events::node_not_prepared(unix_now()));
        self.input(alloc_event::HooksReady{error_text(status)});
    }));
}

void AllocRunner::perform(const alloc_action::CancelHooks&) {
    hooks_->cancel();
}

void AllocRunner::perform(const alloc_action::NotifyHooks& action) {
    using Stage = alloc_action::NotifyHooks::Stage;
    switch (action.stage) {
        case Stage::Running:
            return hooks_->running();
        case Stage::Updated:
            return hooks_->updated();
        case Stage::BeforeKill:
            return hooks_->before_kill();
        case Stage::Exited:
            return hooks_->exited();
    }
}

// What an agent before this one has left is to go, too: of the tasks first, which may need the allocation's.
void AllocRunner::perform(const alloc_action::StopHooks&) {
    const auto failed = std::make_shared<Status>();
    const std::shared_ptr<void> last(nullptr,
                                     [failed, next = on_strand([](AllocRunner& self, Status status) {
                                                  if (status) return self.stop_own_hooks();
                                                  self.input(alloc_event::HooksStopped{error_text(status)});
                                              })](void*) mutable { next(std::move(*failed)); });
    for (auto& [name, task] : tasks_)
        task->hooks().stop([last, failed](Status status) {
            if (!status) *failed = std::move(status);
        });
}

void AllocRunner::stop_own_hooks() {
    deps_.tokens->end_alloc(alloc()->id());
    if (required_isolation(alloc_->isolation()) == Isolation::Restricted)
        run_on(deps_.removal_pool, [dir = dir_] { dir.release_unused_space(); });
    hooks_->make();
    hooks_->stop(on_strand([](AllocRunner& self, size_t row, const Status& status) {
        self.log_hook("cannot stop a hook; retrying", row, status);
        self.input(alloc_event::HooksStopped{error_text(status)});
    }));
}

void AllocRunner::perform(const alloc_action::ResumeStarts& action) {
    const Status status =
        action.error.empty() ? Status() : make_error(Code::FailedPrecondition, "{}", action.error);
    for (const auto& done : std::exchange(starts_, {})) done(status);
}

// On a broken disk, a start fails. That would end the whole allocation, so it waits while a main task runs.
void AllocRunner::check_start(const std::string& name, Done done) {
    auto& task = *tasks_.at(name);
    const auto fault = deps_.store.fault();
    if (fault.empty()) {
        if (task.machine().node_wait()) task.await_node("");
        return check_hooks(std::move(done));
    }
    const auto is_at_work = [](const TaskView& other) { return other.held && other.role == TaskRole::Main; };
    if (task.stop_request().kills() || shutting_down_ || std::ranges::none_of(views(), is_at_work))
        return done(Error(Code::Unavailable, events::unwritable_state(fault)));
    task.await_node("Waiting, because " + events::unwritable_state(fault));
    const auto timer = std::make_shared<boost::asio::steady_timer>(strand_, std::chrono::seconds(1));
    timer->async_wait(
        [weak = weak_from_this(), timer, name, done = std::move(done)](const boost::system::error_code&) {
            if (const auto self = weak.lock(); self && !self->detached_) self->check_start(name, done);
        });
}

void AllocRunner::check_hooks(Done done) {
    hooks_->make();
    if (!hooks_->any()) return done({});
    hooks_->check([this, done = std::move(done)](size_t, const Status& there) {
        if (there) return done({});
        starts_.push_back(done);
        input(alloc_event::HooksLost{there.error().message()});
    });
}

void AllocRunner::log_hook(const char* what, size_t row, const Status& status) const {
    if (!status)
        log::error(kAllocLog, what,
                   {{"alloc_id", id_}, {"hook", deps_.hooks[row].name}, {"error", status.error().message()}});
}

void AllocRunner::use_network(const AllocNetwork& network) {
    network_status_.emplace();
    network.to_status(*network_status_);
    keep_network_status();
    for (auto& [name, task] : tasks_) {
        task->set_network(network.isolation);
        task->update(alloc_);
    }
}

void AllocRunner::keep_network_status() {
    auto own = std::make_shared<model::Allocation>(*alloc_);
    *own->mutable_network_status() = *network_status_;
    alloc_ = std::move(own);
}

// ---- what the servers hear

void AllocRunner::perform(const alloc_action::Report&) {
    auto update = new_update();
    machine_.write_status(views(), *update);
    for (const auto& [name, task] : tasks_)
        (*update->mutable_task_states())[name] = task->machine().record().state();
    write_node_fault(*update);
    keep_final_report(*alloc_, *update);
    // On the host's network the status is empty rather than null, because API clients dereference it.
    const auto* group = model::find_group(alloc_->job(), alloc_->task_group());
    if (group && isolated_mode(*group).empty()) update->mutable_network_status();
    if (network_status_) *update->mutable_network_status() = *network_status_;
    if (machine_.record().has_deployment_status()) {
        *update->mutable_deployment_status() = machine_.record().deployment_status();
        update->set_deployment_id(alloc_->deployment_id());  // whose health it is
    }
    callbacks_.changed(std::move(update));
}

std::unique_ptr<model::Allocation> AllocRunner::new_update() const {
    auto update = std::make_unique<model::Allocation>();
    update->set_id(id_);
    update->set_namespace_(alloc_->namespace_());
    update->set_job_id(alloc_->job_id());
    return update;
}

model::Allocation AllocRunner::current() const {
    auto alloc = *alloc_;
    if (tasks_.empty() && !terminal()) return alloc;  // it has not begun
    machine_.write_status(views(), alloc);
    for (const auto& [name, task] : tasks_)
        (*alloc.mutable_task_states())[name] = task->machine().record().state();
    write_node_fault(alloc);
    return alloc;
}

void AllocRunner::report_wait(const std::string& why) {
    const auto* group = model::find_group(alloc_->job(), alloc_->task_group());
    if (group == nullptr || !alloc_->task_states().empty()) return;  // the servers know more of them
    if (std::ranges::any_of(tasks_, [](const auto& task) { return task.second->machine().begun(); })) return;
    auto update = new_update();
    update->set_client_status(std::string(model::kAllocClientPending));
    update->set_client_description("No tasks have started");
    for (const auto& task : group->tasks()) {
        auto& state = (*update->mutable_task_states())[task.name()];
        if (const auto* runner = find(task.name())) {
            state = runner->machine().record().state();
        } else {
            state.set_state(std::string(model::kTaskStatePending));
            events::append(state, events::received(unix_now()));
        }
        events::append(state, events::task_setup(unix_now(), why));
    }
    callbacks_.changed(std::move(update));
}

void AllocRunner::perform(const alloc_action::Settled&) {
    callbacks_.settled(id_);
}

// ---- told by others

void AllocRunner::update(std::shared_ptr<const model::Allocation> alloc) {
    const bool is_newer =
        alloc->alloc_modify_index() > alloc_->alloc_modify_index() || alloc_->alloc_modify_index() == 0;
    if (is_newer || (has_reported_end(*alloc) && !terminal())) force_update(std::move(alloc));
}

void AllocRunner::force_update(std::shared_ptr<const model::Allocation> alloc) {
    alloc = keep_docker_routing(*alloc_, std::move(alloc));
    const bool is_back = alloc->client_status() == model::kAllocClientUnknown;
    const auto* group = model::find_group(alloc->job(), alloc->task_group());
    const bool same_tasks = group != nullptr && static_cast<size_t>(group->tasks_size()) == tasks_.size() &&
                            std::ranges::all_of(tasks_, [group](const auto& task) {
                                return model::find_task(*group, task.first) != nullptr;
                            });
    if (tasks_.empty()) {  // still to be made, of the newest
        alloc_ = std::move(alloc);
    } else if (same_tasks) {
        alloc_ = std::move(alloc);
        if (network_status_) keep_network_status();  // ours is the one that is true
    } else {
        // Servers never change the tasks of an allocation in place; whatever this is, stopping must still
        // work.
        auto kept = std::make_shared<model::Allocation>(*alloc_);
        kept->set_desired_status(alloc->desired_status());
        kept->set_alloc_modify_index(alloc->alloc_modify_index());
        *kept->mutable_desired_transition() = alloc->desired_transition();
        alloc_ = std::move(kept);
    }
    for (auto& [name, task] : tasks_) task->update(alloc_);
    if (alloc_->desired_transition().force_stop()) allow_abandon();
    if (is_back) emit_event(events::reconnected(unix_now()));
    input(alloc_event::Updated{spec()});
    // Servers that went back to a saved state do not know what happened since.
    if (terminal() && !model::client_terminal(*alloc_)) {
        acknowledged("");
        // While the hooks stop, the output is incomplete and the ports are taken. Their end is reported
        // anyway.
        if (machine_.phase() != AllocMachine::Phase::Ending) perform(alloc_action::Report{});
    }
}

// The servers may not know the allocation any more, so nobody could force its stop.
void AllocRunner::destroy() {
    allow_abandon();
    input(alloc_event::Destroy{});
}

void AllocRunner::allow_abandon() {
    abandon_allowed_ = true;
    for (auto& [name, task] : tasks_) task->input(task_event::AllowAbandon{});
}

void AllocRunner::detach() {
    detached_ = true;
    timer_.cancel();
    hooks_.reset();
    for (auto& [name, task] : tasks_) task->detach();
}

void AllocRunner::stop_for_shutdown(alloc_event::NodeShutdown::Urgency urgency) {
    shutting_down_ = true;
    input(alloc_event::NodeShutdown{urgency});
}

// ---- the end

void AllocRunner::perform(const alloc_action::Remove&) {
    auto removed = on_strand([](AllocRunner& self, const Status& status) {
        if (!status) {
            log::error(kAllocLog, "cannot remove allocation; trying again",
                       {{"alloc_id", self.id_}, {"error", status.error().message()}});
            return self.input(alloc_event::Removed{status.error().message()});
        }
        failpoint("alloc_destroyed");
        self.deps_.store.erase_alloc(
            self.id_, self.on_strand([](AllocRunner& gone) { gone.input(alloc_event::Removed{}); }));
    });
    std::vector<std::string> names;
    for (const auto& [name, task] : tasks_) names.push_back(name);
    run_on(deps_.removal_pool,
           [names, dir = dir_, logd = &deps_.logs, id = id_, cgroups = deps_.client.cgroup_parent(),
            fifos = log_fifo_dir(deps_.client, id_), removed]() mutable {
               std::vector<std::string> streams;
               for (const auto& name : names)
                   for (const char* which : {"stdout", "stderr"})
                       streams.push_back(fmt::format("{}/{}/{}", id, name, which));
               Status status = remove_task_scopes(cgroups, id, names);
               if (status) status = logd->remove(streams);
               for (const auto& name : names)
                   if (status) remove_fifos(fifos, name);
               if (status) status = remove_tree(fifos);  // trusted path: client state
               if (status) status = dir.destroy();
               removed(std::move(status));
           });
}

void AllocRunner::perform(const alloc_action::Release&) {
    const auto keep = shared_from_this();
    detach();
    callbacks_.destroyed(id_);
}

}  // namespace drover::agent
