// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_machine.h"

#include "agent/task/events.h"
#include "base/clock.h"
#include "model/interruption.h"
#include "model/status.h"

namespace drover::agent {
namespace {

constexpr uint32_t kRecordFormat = 1;
constexpr int kLostStartsMax = 3;

constexpr std::string_view kPending = "pending";
constexpr std::string_view kRunning = "running";
constexpr std::string_view kDead = "dead";

constexpr const char* kRebooted = "the machine was restarted";

bool is_clean(const client::ExitResult& exit) {
    return exit.exit_code() == 0 && exit.signal() == 0 && exit.error().empty();
}

}  // namespace

TaskMachine TaskMachine::fresh(TaskSpec spec, Tick tick) {
    client::TaskRecord record;
    record.set_format(kRecordFormat);
    record.set_phase(client::WAITING);
    record.set_boot_id(spec.boot_id);
    record.mutable_state()->set_state(std::string(kPending));
    events::append(*record.mutable_state(), events::received(tick.now_ns));
    return TaskMachine(std::move(spec), std::move(record));
}

TaskActions TaskMachine::step(const TaskInput& input, Tick tick) {
    tick_ = tick;
    actions_.clear();
    std::visit([this](const auto& event) { on(event); }, input);
    return std::move(actions_);
}

bool TaskMachine::paused() const {
    return model::is_pause(record_.state().paused());
}

bool TaskMachine::holds_instance() const {
    switch (record_.phase()) {
        case client::STARTING:
        case client::RUNNING:
        case client::STOPPING:
        case client::EXITED:
            return !record_.task_id().empty();
        default:
            return false;
    }
}

// ---- starting

void TaskMachine::on(const task_event::GateOpened& gate) {
    if (record_.phase() != client::WAITING) return;
    request(gate.for_shutdown ? StopRequest::RunForShutdown : StopRequest::None);
    show(events::task_setup(tick_.now_ns, "Building Task Directory"));
    begin_setup();
}

void TaskMachine::begin_setup() {
    if (shutting_down_) return await_next_agent();
    if (paused()) return enter(client::WAITING);
    enter(client::SETUP);
    record_.clear_exit();
    record_.clear_signalled();
    exited_earlier_ = false;
    record_.clear_handle();
    record_.clear_network();
    record_.clear_devices();
    record_.set_unrecoverable(false);
    record_.set_start_failed(false);
    // After a reboot or a shutdown, wait for a server: the allocation may have been replaced meanwhile.
    // With stop_on_client_after, the same holds after any restart of the agent.
    const bool may_be_replaced = of_earlier_boot() || record_.awaits_server() || spec_.stops_when_cut_off;
    // A poststop task that runs for the shutdown cannot wait, since the node is going down.
    if (may_be_replaced && !server_contacted_ && !stop_.for_shutdown()) return;
    record_.set_awaits_server(false);
    record_.set_boot_id(spec_.boot_id);
    setup_running_ = true;
    actions_.emplace_back(task_action::RunSetup{});
}

void TaskMachine::on(const task_event::SetupDone& done) {
    if (record_.phase() != client::SETUP) return;
    setup_running_ = false;
    if (stop_.kills()) return die();
    if (shutting_down_) return await_next_agent();
    if (paused()) {
        enter(client::WAITING);
        return persist();
    }
    record_.clear_oom_kills();
    record_.set_task_id(
        fmt::format("{}/{}/{:08x}", spec_.alloc_id, spec_.name, static_cast<uint32_t>(tick_.random)));
    if (!done.devices.env().empty() || done.devices.mounts_size() > 0 || done.devices.nodes_size() > 0)
        *record_.mutable_devices() = done.devices;
    record_.set_dynamic_user(done.dynamic_user);
    enter(client::STARTING);
    if (record_.window_start_ns() == 0) record_.set_window_start_ns(tick_.now_ns);
    persist();
    actions_.emplace_back(task_action::StartTask{record_.task_id()});
}

void TaskMachine::on(const task_event::SetupFailed& failed) {
    if (record_.phase() != client::SETUP) return;
    setup_running_ = false;
    if (stop_.kills()) return die();  // it was told to give up
    if (shutting_down_) return await_next_agent();
    show(failed.event);
    record_.set_start_failed(true);
    record_.set_unrecoverable(failed.retry == Retry::No);
    record_.clear_task_id();
    enter(client::EXITED);
    decide();
}

void TaskMachine::on(const task_event::AwaitsNode& wait) {
    if (record_.phase() != client::SETUP || wait.reason.empty()) return node_wait_.reset();
    if (node_wait_ && node_wait_->error == wait.reason) return;
    node_wait_ = Problem{wait.reason, node_wait_ ? node_wait_->since_ns : tick_.now_ns};
    on(task_event::Note{events::task_setup(tick_.now_ns, wait.reason)});
}

void TaskMachine::on(const task_event::Started& started) {
    if (record_.phase() != client::STARTING) return;
    lost_starts_ = 0;
    *record_.mutable_handle() = started.handle;
    *record_.mutable_network() = started.network;
    enter(client::RUNNING);
    link_ = Link::Attached;
    show_state(kRunning);
    show(events::started(tick_.now_ns));
    // The exit is awaited before the handle is on disk: if the agent dies here, the stored task id leads back
    // to it.
    actions_.emplace_back(task_action::Report{});
    actions_.emplace_back(task_action::WaitTask{record_.task_id()});
    persist();
    if (stop_.stops_instance()) begin_stop();
}

void TaskMachine::on(const task_event::StartFailed& failed) {
    if (record_.phase() != client::STARTING) return;
    const bool cancelled = stop_is_final();
    // A driver's own errors do not tell a broken node from a missing image, so a healthy driver's
    // count as the job's.
    auto event = events::driver_failure(tick_.now_ns, failed.error);
    if (failed.interrupts) event = events::as_interruption(event);
    if (!cancelled) show(failed.asked && !failed.driver_unhealthy ? event : events::as_node_fault(event));
    record_.set_start_failed(true);
    record_.set_unrecoverable(failed.retry == Retry::No);
    if (failed.asked) return end_instance();  // a failed start may have left something behind
    record_.clear_task_id();
    enter(client::EXITED);
    decide();
}

void TaskMachine::on(const task_event::StartUnknown&) {
    if (record_.phase() == client::STARTING) recover();
}

// ---- finding it again

void TaskMachine::on(const task_event::Restarted&) {
    switch (record_.phase()) {
        case client::WAITING:
        case client::LOST:
        case client::DEAD:
            break;
        case client::SETUP:
            if (stop_.kills()) return die();
            if (stop_.for_shutdown()) return await_next_agent();
            begin_setup();
            break;
        case client::STARTING:
        case client::RUNNING:
        case client::STOPPING:
            recover();
            hurry_retry();
            break;
        case client::EXITED:
            if (of_earlier_boot()) record_.set_last_error(kRebooted);
            // Its logs may not be flushed and the driver may still hold it; both are done again without harm.
            if (record_.task_id().empty()) {
                decide();
            } else {
                actions_.emplace_back(task_action::Destroy{record_.task_id()});
            }
            break;
        case client::DELAY:
            if (!of_earlier_boot()) wait_out_delay();  // else a server is heard first
            break;
        default:
            break;
    }
    actions_.emplace_back(task_action::Report{});
}

void TaskMachine::on(const task_event::Recovered& recovered) {
    if (link_ != Link::Recovering) return;
    link_ = Link::Attached;
    clear_problem();
    stop_began_ns_ = 0;
    exited_earlier_ = recovered.exited;
    const bool other_build = !recovered.build.empty() && record_.handle().plugin_build() != recovered.build;
    if (other_build) record_.mutable_handle()->set_plugin_build(recovered.build);
    const bool rebooted = of_earlier_boot();
    if (rebooted) {
        // The driver will tell how it ended. The servers may have replaced it while the machine was away.
        record_.set_boot_id(spec_.boot_id);
        if (!stop_.kills()) record_.set_last_error(kRebooted);
    }
    if (record_.phase() == client::STARTING) {
        // The agent or the plugin died between StartTask and the stored handle: it was started, and is ours.
        *record_.mutable_network() = recovered.network;
        lost_starts_ = 0;
        enter(client::RUNNING);
        show_state(kRunning);
        show(events::started(tick_.now_ns));
        persist();
    } else if (other_build || rebooted) {
        persist();
    }
    actions_.emplace_back(task_action::WaitTask{record_.task_id()});
    actions_.emplace_back(task_action::Report{});
    if (record_.phase() == client::STOPPING) {
        stop_attempts_ = 0;  // of the former instance; a timer of then does nothing now
        if (record_.stop_delayed())
            send_stop();
        else
            begin_stop();
    } else if (stop_.stops_instance()) {
        begin_stop();
    }
}

void TaskMachine::on(const task_event::RecoverFailed& failed) {
    if (link_ != Link::Recovering) return;
    link_ = Link::None;
    if (of_earlier_boot() && !stop_.kills()) record_.set_last_error(failed.error);
    if (record_.phase() == client::STARTING) {
        // Not known by its id: nothing was started, or it is destroyed by force now, before a new instance.
        // One lost start is nobody's fault; when they follow each other, the task kills its plugin: a failure
        // like any other.
        const bool again = ++lost_starts_ < kLostStartsMax;
        if (!again) {
            lost_starts_ = 0;
            const auto message = fmt::format(
                "the driver plugin died during {} attempts to start this task (see the agent's log): {}",
                kLostStartsMax, failed.error);
            show(events::driver_failure(tick_.now_ns, message));
        }
        // A kill or a shutdown already determines what follows. A pending restart keeps its kind.
        const bool end_decided = stop_.kills() || stop_.for_shutdown();
        if (!end_decided && again != stop_.restarts())
            request(again ? StopRequest::Restart : StopRequest::None);
        record_.set_start_failed(true);
        end_instance();
        return;
    }
    if (record_.phase() == client::STOPPING) {
        // It was being ended anyway; how it ended nobody can tell.
        client::ExitResult exit;
        exit.set_error(failed.error);
        on(task_event::Exited{exit});
        return;
    }
    record_.set_last_error(failed.error);
    if (!stop_.for_shutdown()) show(events::restore_failed(tick_.now_ns, failed.error));
    show_state(kPending);
    record_.mutable_exit()->set_error(fmt::format("task was lost: {}", failed.error));
    end_instance();
}

void TaskMachine::on(const task_event::RecoverRefused& refused) {
    if (link_ != Link::Recovering) return;
    // What was to end anyway is ended by force, as far as this plugin can.
    if (record_.phase() != client::RUNNING || stop_.stops_instance())
        return on(task_event::RecoverFailed{refused.error});
    link_ = Link::Refused;
    set_problem(refused.error);
    show(events::left_alone(tick_.now_ns, refused.error));
    persist();
    actions_.emplace_back(task_action::AwaitDriver{});
    actions_.emplace_back(task_action::Report{});
}

void TaskMachine::on(const task_event::DriverLost&) {
    driver_problem_.reset();
    if (!holds_instance() || record_.phase() == client::EXITED) return;
    if (link_ == Link::AwaitingDriver || link_ == Link::Refused) return;
    link_ = Link::AwaitingDriver;
    actions_.emplace_back(task_action::AwaitDriver{});
    hurry_retry();
}

void TaskMachine::on(const task_event::DriverReady&) {
    if (link_ == Link::AwaitingDriver || link_ == Link::Refused) return recover();
    if (std::exchange(destroy_due_, false)) actions_.emplace_back(task_action::Destroy{record_.task_id()});
}

void TaskMachine::on(const task_event::ServerContact&) {
    server_contacted_ = true;
    if (record_.phase() == client::LOST)
        decide();
    else if (record_.phase() == client::DELAY && of_earlier_boot())
        wait_out_delay();
    else if (record_.phase() == client::SETUP && !setup_running_)
        begin_setup();
}

void TaskMachine::wait_out_delay() {
    // The delay began within the restart window, so an earlier time means that the clock has gone back.
    const int64_t from_ns = std::max(tick_.now_ns, record_.window_start_ns());
    actions_.emplace_back(task_action::ArmTimer{std::max<int64_t>(0, record_.resume_at_ns() - from_ns)});
}

// ---- ending

void TaskMachine::on(const task_event::Exited& exited) {
    if (record_.phase() != client::RUNNING && record_.phase() != client::STOPPING) return;
    link_ = Link::None;
    driver_problem_.reset();
    *record_.mutable_exit() = exited.exit;
    // The kill signal is sent only once the shutdown delay is over. An earlier exit is the task's own.
    const bool stop_sent = record_.phase() == client::STOPPING && record_.stop_delayed();
    if (stop_sent || stop_.for_shutdown() || exit_during_shutdown()) record_.set_signalled(true);
    if (is_clean(exited.exit) && !record_.signalled() && !failed())
        record_.mutable_state()->set_end_cause(model::END_SUCCEEDED);
    show(events::terminated(tick_.now_ns, exited.exit));
    end_instance();
}

void TaskMachine::end_instance() {
    link_ = Link::None;
    stop_began_ns_ = 0;
    enter(client::EXITED);
    persist();
    actions_.emplace_back(task_action::Report{});
    actions_.emplace_back(task_action::Destroy{record_.task_id()});
}

void TaskMachine::on(const task_event::Destroyed&) {
    if (record_.phase() != client::EXITED) return;
    const bool lost = !record_.last_error().empty();
    // After a kill or a shutdown, this agent starts no other instance.
    const bool may_run_again = !stop_.kills() && !stop_.for_shutdown();
    if (lost && may_run_again && !server_contacted_) {
        // Without a server nobody can say whether it was replaced meanwhile, so it must not run again yet.
        enter(client::LOST);
        show_state(kPending);
        persist();
        actions_.emplace_back(task_action::Report{});
        return;
    }
    decide();
}

// A broken disk stores neither an exit nor a shutdown, so after the reboot both look like a power loss.
void TaskMachine::adopt_reported_end() {
    const auto& end = spec_.reported_end;
    if (!end || end->started_at_ns != record_.state().started_at() || record_.start_failed()) return;
    if (end->kind == ReportedEnd::Shutdown) return request(StopRequest::Shutdown);
    record_.clear_exit();
    record_.clear_last_error();
    record_.mutable_state()->set_end_cause(model::END_SUCCEEDED);
}

void TaskMachine::decide() {
    const bool ended_unseen = !record_.last_error().empty() && stop_.kind() == StopRequest::None;
    if (ended_unseen) adopt_reported_end();
    const bool lost = !record_.last_error().empty();
    // The instance did not end by itself, and a stopping allocation starts no other. It counts as killed, so
    // that the restart policy does not fail the task.
    const bool cut_short = !succeeded() && (lost || record_.signalled());
    if (start_forbidden_ && cut_short) request(StopRequest::Kill);
    if (stop_.kills()) return die();
    if (stop_.for_shutdown()) return end_for_shutdown();

    record_.clear_last_error();
    const StopRequest::Kind requested = stop_.kind();
    const bool failure = stop_.counts_as_failure();
    request(StopRequest::None);

    // The task did its work before a pause or a restart took effect, and must not do it twice.
    const bool finished =
        succeeded() && !spec_.restart.on_success && (paused() || requested == StopRequest::Restart);
    // A requested restart uses none of the policy's attempts, unless it counts as a failure.
    const bool bypasses_policy = requested != StopRequest::None && !failure;
    if (bypasses_policy && !finished && !start_forbidden_) return restart_on_request(requested);

    // The task was told to stop, but not for a fault of its own, so its exit code says nothing about its
    // work.
    const bool interrupted = exit_during_shutdown() || (record_.signalled() && !failure);
    if (interrupted && !start_forbidden_) {
        show(events::interrupted(tick_.now_ns, spec_.requeue));
        return end_for_shutdown();
    }

    const bool success = !failure && !record_.start_failed() && is_clean(record_.exit());
    const bool exit_unknown = record_.exit().exit_code() == -1 && !record_.exit().error().empty();
    // The instance ran and may have done part of its work, which `requeue = false` forbids repeating.
    const bool lost_while_running = (lost || exit_unknown) && !success && !record_.start_failed();
    if (lost_while_running && !spec_.requeue) {
        show(events::not_requeued(tick_.now_ns, "The task was lost, for example in a reboot"));
        return die();
    }
    apply_restart_policy(success);
}

void TaskMachine::restart_on_request(StopRequest::Kind requested) {
    if (shutting_down_) record_.set_awaits_server(true);
    // Repeating a lost start is no restart, and a pause or a shutdown postpones the next start.
    const bool restarts_now = !record_.start_failed() && !paused() && !shutting_down_;
    if (restarts_now) show(events::restarting(tick_.now_ns, 0, ""));
    show_state(kPending);
    if (requested == StopRequest::RestartAll)
        enter(client::WAITING);
    else
        begin_setup();
    persist();
    actions_.emplace_back(task_action::Report{});
}

void TaskMachine::apply_restart_policy(bool success) {
    const EndKind end = record_.unrecoverable() ? EndKind::Unrecoverable
                        : success               ? EndKind::Success
                                                : EndKind::Failure;
    RestartWindow window{record_.window_start_ns(), record_.window_count()};
    const auto decision =
        decide_restart(spec_.restart, window, end, !record_.start_failed(), tick_.now_ns, tick_.random);
    record_.set_window_start_ns(window.start_ns);
    record_.set_window_count(window.count);
    switch (decision.verdict) {
        case RestartVerdict::Done:
            if (success) record_.mutable_state()->set_end_cause(model::END_SUCCEEDED);
            return die();
        case RestartVerdict::Fail:
            show(events::not_restarting(tick_.now_ns, decision.reason));
            return die();
        case RestartVerdict::Restart:
            if (start_forbidden_) return die();
            enter(client::DELAY);
            record_.set_resume_at_ns(tick_.now_ns + decision.delay_ns);
            show_state(kPending);
            show(events::restarting(tick_.now_ns, decision.delay_ns, decision.reason));
            persist();
            actions_.emplace_back(task_action::ArmTimer{decision.delay_ns});
            actions_.emplace_back(task_action::Report{});
            return;
    }
}

void TaskMachine::die() {
    if (stop_.kills() && record_.phase() != client::DEAD)
        show(events::killed(tick_.now_ns, record_.last_error()));
    enter(client::DEAD);
    if (!stop_.kills()) request(StopRequest::None);
    if (failed())
        record_.mutable_state()->set_end_cause(record_.state().end_cause() == model::END_INTERRUPTED
                                                   ? model::END_INTERRUPTED
                                                   : model::END_FAILED);
    else if (!succeeded())
        record_.mutable_state()->set_end_cause(model::END_STOPPED);
    link_ = Link::None;
    show_state(kDead);
    record_.mutable_state()->clear_paused();
    persist();
    actions_.emplace_back(task_action::Report{});
}

// ---- told

void TaskMachine::on(const task_event::Signal& signal) {
    if (record_.phase() != client::RUNNING) return;
    show(events::signaling(tick_.now_ns, signal.signal, signal.reason));
    actions_.emplace_back(task_action::SendSignal{record_.task_id(), signal.signal});
    persist();
    actions_.emplace_back(task_action::Report{});
}

void TaskMachine::on(const task_event::Note& note) {
    show(note.event);
    persist();
    actions_.emplace_back(task_action::Report{});
}

void TaskMachine::on(const task_event::Remember& remember) {
    (*record_.mutable_hooks())[remember.hook] = remember.what;
    persist();
}

void TaskMachine::on(const task_event::Abort& abort) {
    if (record_.phase() != client::WAITING) return;
    show(abort.event);
    record_.mutable_state()->set_failed(true);
    die();
}

// ---- helpers

void TaskMachine::request(StopRequest::Kind kind) {
    stop_ = StopRequest(kind);
    stop_.store(record_);
}

void TaskMachine::show(model::TaskEvent event) {
    if (spec_.redact) events::redact(event, spec_.redact);
    if (event.details().contains(std::string(model::kInterruptedDetail)))
        record_.mutable_state()->set_end_cause(model::END_INTERRUPTED);
    events::append(*record_.mutable_state(), std::move(event));
}

void TaskMachine::show_state(std::string_view state) {
    auto& shown = *record_.mutable_state();
    if (shown.state() == state) return;
    if (state == kRunning) shown.set_started_at(tick_.now_ns);
    if (state == kDead) shown.set_finished_at(tick_.now_ns);
    shown.set_state(std::string(state));
}

void TaskMachine::persist() {
    if (spec_.redact) {
        record_.set_last_error(spec_.redact(record_.last_error()));
        if (record_.has_exit()) record_.mutable_exit()->set_error(spec_.redact(record_.exit().error()));
    }
    actions_.emplace_back(task_action::Persist{record_.phase(), record_.SerializeAsString()});
}

}  // namespace drover::agent
