// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_runner.h"

#include <unistd.h>

#include <boost/asio/thread_pool.hpp>
#include <csignal>
#include <random>

#include "agent/common/client_config.h"
#include "agent/common/failpoint.h"
#include "agent/common/strand.h"
#include "agent/devices/device_manager.h"
#include "agent/integrations/common/tokens.h"
#include "agent/logs/logd_client.h"
#include "agent/store/store.h"
#include "agent/task/adopted.h"
#include "agent/task/events.h"
#include "agent/task/reserved_devices.h"
#include "agent/task/shared_cores.h"
#include "agent/task/start_environment.h"
#include "agent/task/start_limiter.h"
#include "agent/task/task_spec.h"
#include "base/clock.h"
#include "base/log.h"
#include "drover/signals.h"
#include "model/status.h"
#include "plugin-sdk/process/signal_all.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr int64_t kReconnectPauseNs = 100 * kMillisecond;
constexpr int64_t kGonePauseNs = 2 * kSecond;  // between looks for a driver that is not installed

TaskMachine::Tick tick() {
    thread_local std::mt19937_64 random(std::random_device{}());
    return {unix_now(), random()};
}

client::ExitResult to_record(const sdk::ExitResult& exit) {
    client::ExitResult out;
    out.set_exit_code(exit.exit_code);
    out.set_signal(exit.signal);
    out.set_oom_killed(exit.oom_killed);
    out.set_error(exit.error);
    return out;
}

}  // namespace

TaskRunner::TaskRunner(const Deps& deps, Strand strand, std::shared_ptr<const model::Allocation> alloc,
                       std::string name, std::function<void()> changed, StartCheck start_check)
    : deps_(deps),
      strand_(strand),
      name_(std::move(name)),
      changed_(std::move(changed)),
      start_check_(std::move(start_check)),
      timer_(strand),
      retry_timer_(strand) {
    use(std::move(alloc));
}

TaskRunner::~TaskRunner() = default;

void TaskRunner::use(std::shared_ptr<const model::Allocation> alloc) {
    alloc_ = std::move(alloc);
    group_ = model::find_group(alloc_->job(), alloc_->task_group());
    DROVER_ASSERT(group_ != nullptr);  // checked by alloc_runner
    task_ = model::find_task(*group_, name_);
    DROVER_ASSERT(task_ != nullptr);
}

TaskSpec TaskRunner::spec() const {
    TaskSpec spec = make_task_spec(*alloc_, *group_, *task_, deps_.client.max_kill_timeout());
    spec.boot_id = deps_.boot_id;
    spec.redact = alloc_redactor(deps_.tokens, alloc_->id());
    return spec;
}

void TaskRunner::begin_fresh(const std::string& boot_id) {
    TaskSpec then = spec();
    then.boot_id = boot_id;
    machine_ = std::make_unique<TaskMachine>(TaskMachine::fresh(std::move(then), tick()));
    machine_->set_spec(spec());
}

void TaskRunner::begin_loaded(client::TaskRecord record) {
    machine_ = std::make_unique<TaskMachine>(TaskMachine::loaded(spec(), std::move(record)));
    update_reaper();
    hooks_left_ = machine_->begun() || started() || !hook_state(kNomadLeftovers).empty();
    if (const uint32_t id = machine_->record().dynamic_user(); id != 0) user_.emplace(deps_.users, id);
    for (const auto& event : machine_->record().state().events())
        logged_until_ns_ = std::max(logged_until_ns_, event.time());
}

void TaskRunner::begin_adopted(const std::string& task_id) {
    begin_fresh(deps_.boot_id);
    client::TaskRecord record = machine_->record();
    record.set_phase(client::STARTING);
    record.set_task_id(task_id);
    deps_.store.put_task(alloc_->id(), name_, record);
    begin_loaded(std::move(record));
}

void TaskRunner::begin_ended(const model::TaskState& state) {
    begin_fresh(deps_.boot_id);
    client::TaskRecord record = machine_->record();
    record.set_phase(client::DEAD);
    *record.mutable_state() = state;
    deps_.store.put_task(alloc_->id(), name_, record);
    begin_loaded(std::move(record));
}

void TaskRunner::input(const TaskInput& event) {
    if (detached_) return;
    const bool was_dead = machine_->dead();
    const LifecycleState before = lifecycle_state();
    for (auto& action : machine_->step(event, tick())) queue_.push_back(std::move(action));
    log_events();
    update_reaper();
    if (machine_->dead() && !was_dead) release_all();
    if (const auto phase = lifecycle_state().phase; phase != client::SETUP && phase != client::STARTING) {
        permit_.reset();
        if (std::exchange(awaited_, nullptr)) wait_timer_.cancel();
    }
    notify_hooks(before);
    update_cores();
    pump();
}

void TaskRunner::log_events() {
    const int64_t before = logged_until_ns_;
    for (const auto& event : machine_->record().state().events()) {
        if (event.time() <= before) continue;
        logged_until_ns_ = std::max(logged_until_ns_, event.time());
        log::info(kTaskLog, "Task event",
                  {{"alloc_id", alloc_->id()},
                   {"task", name_},
                   {"type", event.type()},
                   {"msg", event.display_message()},
                   {"failed", event.fails_task()}});
    }
}

void TaskRunner::update(std::shared_ptr<const model::Allocation> alloc) {
    use(std::move(alloc));
    if (!machine_) return;  // not begun yet
    machine_->set_spec(spec());
    update_hooks();
}

void TaskRunner::detach() {
    detached_ = true;
    queue_.clear();
    wait_.reset();
    connected_.reset();
    stats_.reset();
    hooks_.reset();
    if (confined_to_)
        cores_.reset();  // only a watch: reserved cores stay so while the other tasks are let go
    timer_.cancel();
    retry_timer_.cancel();
    wait_timer_.cancel();
}

// Actions are performed in order; a Persist holds back those behind it until it is on disk.
void TaskRunner::pump() {
    while (!queue_.empty() && !storing_ && !detached_) {
        const TaskAction action = std::move(queue_.front());
        queue_.pop_front();
        std::visit([this](const auto& a) { perform(a); }, action);
    }
}

void TaskRunner::perform(const task_action::Persist& action) {
    storing_ = true;
    const auto phase = action.phase;
    if (phase == client::STARTING) failpoint("before_intent");
    if (phase == client::RUNNING) failpoint("after_start");
    if (phase == client::EXITED) failpoint("after_exit");
    deps_.store.put_task(alloc_->id(), name_, action.record, on_strand([phase](TaskRunner& self) {
                             if (phase == client::STARTING) failpoint("after_intent");
                             if (phase == client::RUNNING) failpoint("after_handle");
                             if (phase == client::EXITED) failpoint("exit_stored");
                             self.storing_ = false;
                             self.pump();
                         }));
}

void TaskRunner::perform(const task_action::Report&) {
    changed_();
}

// ---- before the start

Result<std::shared_ptr<Driver>> TaskRunner::driver() const {
    return deps_.driver(task_->driver());
}

TaskContext TaskRunner::make_context(sdk::Capabilities capabilities) const {
    return TaskContext{
        .alloc = alloc_,
        .group = group_,
        .task = task_,
        .node = deps_.node(),
        .capabilities = std::move(capabilities),
        .dir = AllocDir(deps_.client.alloc_dir(), alloc_->id(), deps_.client.alloc_mounts_dir()),
        .region = deps_.region,
        .cgroup_parent = deps_.client.cgroup_parent(),
        .fifo_dir = log_fifo_dir(deps_.client, alloc_->id()),
        .client = &deps_.client,
        .dynamic_user = user_ ? user_->id() : 0,
        .network = network_,
        .shared_cpus = deps_.cores->now(),
        .deadline_ns = deadline(),
        .resumes = record().resumes(),
        .owner = {},
        .env = {},
        .config = {},
        .devices = {}};
}

void TaskRunner::setup_failed(model::TaskEvent event, Retry retry) {
    task_event::SetupFailed failed;
    failed.event = std::move(event);
    failed.retry = retry;
    input(failed);
}

void TaskRunner::perform(const task_action::RunSetup&) {
    begin_wait("the allocation's network and volumes");
    if (releasing_) {
        setup_waits_ = true;
        return;
    }
    logs_drained_ = false;
    start_check_(on_strand([](TaskRunner& self, Status there) {
        if (there) return self.ask_capabilities();
        self.setup_failed(events::setup_failure(unix_now(), there.error().message()), Retry::Yes);
    }));
}

void TaskRunner::ask_capabilities() {
    begin_wait("the driver to respond");
    auto found = driver();
    if (!found) return setup_failed(events::driver_failure(unix_now(), found.error().message()), Retry::No);
    (*found)->capabilities(on_strand([](TaskRunner& self, Result<sdk::Capabilities> result) {
        if (!result) {
            const auto& error = result.error();
            return self.setup_failed(events::driver_failure(unix_now(), error.message()),
                                     plugin_lost(error) ? Retry::Yes : error.retry());
        }
        self.find_earlier_copy(std::move(*result));
    }));
}

void TaskRunner::await_start_permit(sdk::Capabilities capabilities) {
    begin_wait("other tasks on the node to start");
    deps_.start_limiter->take(
        on_strand([can = std::move(capabilities)](TaskRunner& self, StartLimiter::Permit permit) {
            self.permit_ = std::move(permit);
            self.run_hooks(can);
        }));
}

void TaskRunner::run_hooks(sdk::Capabilities capabilities) {
    // Without a root of its own, only its user separates an isolated task from the host.
    const bool isolated_by_user = capabilities.fs_isolation == sdk::FsIsolation::None &&
                                  required_isolation(alloc_->isolation()) != Isolation::Privileged;
    if ((capabilities.dynamic_workload_users || isolated_by_user) && task_->user().empty() && !user_) {
        auto taken = deps_.users.take(tick().random);
        if (!taken)
            return setup_failed(events::setup_failure(unix_now(), taken.error().message()), Retry::Yes);
        user_.emplace(std::move(*taken));
    }
    hook_context_ = std::make_shared<TaskContext>(make_context(std::move(capabilities)));
    if (!hooks_) hooks_ = make_task_hooks(*this, deps_.pool, deps_.hooks);
    hooks_left_ = true;
    hooks_->prestart([this](size_t row, const Status& status) {
        if (status) {
            for (const auto& notice : std::exchange(hook_context_->notices, {}))
                emit_event(events::task_setup(unix_now(), notice));
            return decode_config();
        }
        const Hook& failed = deps_.hooks[row];
        if (failed.failure == HookFailure::Download)
            return setup_failed(events::failed_download(unix_now(), status.error().message()),
                                status.error().retry());
        const auto message =
            fmt::format("failed to setup task: {}: {}", failed.name, status.error().message());
        if (status.error().detail<UnhealthyDevice>())
            return setup_failed(events::as_device_fault(events::setup_failure(unix_now(), message),
                                                        model::runs_to_completion(alloc_->job().type())),
                                Retry::No);
        setup_failed(failed.failure == HookFailure::Validation
                         ? events::failed_validation(unix_now(), message)
                         : events::setup_failure(unix_now(), message),
                     status.error().retry());
    });
    if (stop_request().kills()) hooks_->cancel();  // it came while there were no hooks to hear it
}

void TaskRunner::decode_config() {
    begin_wait("the driver to respond");
    auto found = driver();
    if (!found) return setup_failed(events::driver_failure(unix_now(), found.error().message()), Retry::No);
    auto config = std::shared_ptr<const model::MapValue>(alloc_, &task_->config());
    if (hook_context_->driver_config) config = std::move(hook_context_->driver_config);
    (*found)->decode_config(
        config, [context = hook_context_] { return hcl_variables(context->env); },
        on_strand([context = hook_context_](TaskRunner& self, Result<std::string> result) {
            if (!result) {
                const auto& error = result.error();
                if (plugin_lost(error))
                    return self.setup_failed(events::driver_failure(unix_now(), error.message()), Retry::Yes);
                return self.setup_failed(events::failed_validation(unix_now(), error.message()), Retry::No);
            }
            save_start_environment(self.deps_.tokens->secrets(), *context);
            self.api_socket_ = std::move(context->api_socket);
            self.config_ = std::move(context->config);
            self.config_.msgpack_driver_config = std::move(*result);
            if (!self.hooks_->any()) self.hook_context_.reset();
            self.input(task_event::SetupDone{to_record(context->devices), context->dynamic_user});
        }));
}

// ---- driver calls

void TaskRunner::perform(const task_action::StartTask& action) {
    begin_wait("the driver to start the task");
    auto found = driver();
    logs_drained_ = true;  // unless it starts: Destroy looks again
    if (!found) return input(task_event::StartFailed{found.error().message(), Retry::No, false});
    // The stop arrived while the task's ID was being stored.
    if (stop_request().kills())
        return input(task_event::StartFailed{"the task was stopped", Retry::No, false});
    config_.id = action.task_id;
    connect_tries_ = 0;
    if (const auto& given = config_.resources.linux_resources; given.cpuset_cpus.empty())
        confined_to_ = given.shared_cpus;
    (*found)->start_task(config_,
                         on_strand([id = action.task_id](TaskRunner& self, Result<sdk::StartedTask> result) {
                             if (self.record().phase() != client::STARTING || self.record().task_id() != id) {
                                 if (result) self.reap_late_start(id);
                                 return;
                             }
                             if (!result) {
                                 const auto& error = result.error();
                                 if (outcome_unknown(error)) return self.input(task_event::StartUnknown{});
                                 return self.start_failed(error);
                             }
                             task_event::Started started;
                             started.handle.set_driver(self.task_->driver());
                             started.handle.set_version(result->handle.version);
                             started.handle.set_driver_state(result->handle.driver_state);
                             if (auto by = self.driver())
                                 started.handle.set_plugin_build((*by)->status().build);
                             started.network = network_record(result->network);
                             self.input(started);
                         }));
    failpoint("start_sent");
}

void TaskRunner::perform(const task_action::WaitTask& action) {
    auto found = driver();
    if (!found) return;
    wait_ = (*found)->wait_task(
        action.task_id,
        on_strand([task_id = action.task_id](TaskRunner& self, Result<sdk::ExitResult> result) {
            if (self.machine_->record().task_id() != task_id) return;
            if (!result && plugin_lost(result.error())) {
                self.connect_tries_ = 1;  // the call ends before the host has noticed
                return self.input(task_event::DriverLost{});
            }
            if (result) self.note_oom_kills(task_id, *result);
            task_event::Exited exited;
            if (result)
                exited.exit = to_record(*result);
            else
                exited.exit.set_error(result.error().message());
            self.stats_.reset();
            for (auto& done : std::exchange(self.stats_waiting_, {}))
                done(make_error(Code::NotFound, "task {:?} is not running", self.name_));
            self.input(exited);
        }));
}

// A driver that cannot give up a start does not know the task yet; then it is stopped as soon as it runs.
void TaskRunner::perform(const task_action::StopStart& action) {
    if (auto found = driver()) (*found)->cancel_start(action.task_id, action.timeout_ns, action.signal);
}

void TaskRunner::perform(const task_action::SendSignal& action) {
    std::function<void(Status)> done;
    if (!signal_done_.empty()) {
        done = std::move(signal_done_.front());
        signal_done_.pop_front();
    }
    auto found = driver();
    if (!found) {
        if (done) done(found.error());
        return;
    }
    // An init cannot pass SIGSTOP on.
    const int number = sdk::parse_signal(action.signal).value_or(0);
    const bool to_all = (number == SIGSTOP || number == SIGCONT) && runs_under_init();
    (*found)->signal_task(action.task_id, std::string(to_all ? sdk::kAllProcessesPrefix : "") + action.signal,
                          [done](Result<void> result) {
                              if (done) done(std::move(result));
                          });
}

Status TaskRunner::attached() const {
    if (machine_->attached()) return {};
    return make_error(Code::Unavailable, "task {:?} cannot be reached: its driver {:?} is not running", name_,
                      task_->driver());
}

void TaskRunner::signal(const std::string& signal, const std::string& reason,
                        std::function<void(Status)> done) {
    if (machine_->record().phase() != client::RUNNING) {
        return done(make_error(Code::FailedPrecondition, "Task not running"));
    }
    // No event of what cannot be done: they would push the older ones out.
    if (Status there = attached(); !there) return done(std::move(there));
    signal_done_.push_back(std::move(done));
    input(task_event::Signal{signal, reason});
}

Result<std::unique_ptr<ports::ExecSession>> TaskRunner::exec(const sdk::ExecRequest& request) {
    if (machine_->record().phase() != client::RUNNING)
        return make_error(Code::FailedPrecondition, "task {:?} is not running.", name_);
    DROVER_CHECK(attached());
    DROVER_TRY(const auto found, driver());
    return found->exec_streaming(machine_->record().task_id(), request);
}

void TaskRunner::ask_logs_disabled(std::function<void(bool)> done) const {
    const auto found = driver();
    if (task_->log_config().disabled() || !found) return done(task_->log_config().disabled());
    (*found)->capabilities(
        [done](const Result<sdk::Capabilities>& able) { done(able && able->disable_log_collection); });
}

// ---- waiting

void TaskRunner::perform(const task_action::AwaitDriver&) {
    wait_.reset();
    when_connected([this] { input(task_event::DriverReady{}); });
}

// A pause before each further try: the host may not have noticed yet that the instance is gone.
void TaskRunner::when_connected(std::function<void()> then) {
    const int64_t pause = connect_tries_++ == 0 ? 0 : driver() ? kReconnectPauseNs : kGonePauseNs;
    retry_timer_.expires_after(std::chrono::nanoseconds(pause));
    retry_timer_.async_wait(
        [weak = weak_from_this(), then = std::move(then)](const boost::system::error_code& ec) mutable {
            auto self = weak.lock();
            if (ec || !self || self->detached_) return;
            auto found = self->driver();
            if (!found) {  // it may be installed again
                if (!std::exchange(self->absence_told_, true))
                    self->input(task_event::Note{events::driver_message(
                        unix_now(), fmt::format("Task is unmanaged until its driver is available again: {}",
                                                found.error().message()))});
                return self->when_connected(std::move(then));
            }
            const uint64_t serial = ++self->connected_serial_;
            auto ready =
                self->on_strand([serial, then = std::move(then)](TaskRunner& runner, uint64_t generation) {
                    if (runner.connected_serial_ != serial || generation == runner.refused_by_) return;
                    ++runner.connected_serial_;
                    runner.connected_.reset();
                    then();
                });
            self->connected_ =
                (*found)->on_connected([ready](uint64_t generation) mutable { ready(generation); });
        });
}

void TaskRunner::perform(const task_action::ArmTimer& action) {
    const uint64_t serial = ++timer_serial_;
    timer_.expires_after(std::chrono::nanoseconds(std::max<int64_t>(0, action.delay_ns)));
    timer_.async_wait([weak = weak_from_this(), serial](const boost::system::error_code& ec) {
        auto self = weak.lock();
        if (ec || !self || self->detached_ || self->timer_serial_ != serial) return;
        self->input(task_event::TimerFired{});
    });
}

}  // namespace drover::agent
