// SPDX-License-Identifier: Apache-2.0
// The life of one task as a pure machine: step(event, now) -> actions. task_runner performs the actions on
// its strand and feeds back what came of them. No clock, thread, file or randomness in here; after a restart
// of the agent the stored record is loaded and step(Restarted) goes on from there.
//
// clang-format off
//            GateOpened         SetupDone            Started           stop request
//   WAITING -----------> SETUP ----------> STARTING --------> RUNNING -------------> STOPPING
//      ^                 ^ ^ |                |                  |                      |
//      |           timer | | | SetupFailed    | StartFailed      | Exited,              | Exited,
//      |                 | | |                |                  | RecoverFailed        | forced end
//      |             DELAY | +----------------+------> EXITED <--+----------------------+
//      |                 ^ |                            |  |
//      | restart  policy | | requested        Destroyed |  | Destroyed, if the task was lost
//      | of all          | | restart                    |  | and no server has responded yet
//      |                 | |                            v  +------------------------> LOST
//      +-----------------+-+---------------------- decide() <---- ServerContact ------+
//                                                       |
//                                                       | killed, finished, or out of attempts
//                                                       v
//                                                      DEAD
// clang-format on
//
// A kill leads directly to DEAD from WAITING, SETUP, DELAY and LOST, where no instance exists. A restart in
// DELAY, and a restart of all tasks in DEAD, go through decide() again.
//
// A paused task ends as for a restart, and goes back to WAITING wherever it would begin again. So does a
// task that its node's shutdown interrupts.
//
// Intent before act: entering STARTING stores the task id before StartTask is sent, and RUNNING stores the
// handle. A restart in STARTING asks the driver by that id; what it does not know is destroyed by force
// before a new start. A plugin whose executable was replaced may refuse a task that runs: it is left alone,
// shown with the reason, and offered to each later instance; only a kill or restart ends it, by force.
//
// A task leaves EXITED only when its driver has destroyed it, or when the TaskReaper has taken that over;
// see task_machine_retry.cpp.
#pragma once
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "agent/task/restart_policy.h"
#include "agent/task/stop_request.h"
#include "proto/client/state.pb.h"

namespace drover::agent {

// How an instance of a task has ended, according to the servers' copy of this node's report.
struct ReportedEnd {
    enum Kind : uint8_t { Succeeded, Shutdown };
    Kind kind = Succeeded;
    int64_t started_at_ns = 0;  // identifies the instance
};

// What the machine needs of the job; made by task_spec.cpp, replaced when the allocation is updated in place.
struct TaskSpec {
    std::string alloc_id;
    std::string name;
    RestartRules restart;
    int64_t kill_timeout_ns = 5'000'000'000;  // capped by the client's maximum already
    int64_t shutdown_delay_ns = 0;
    std::string kill_signal;  // empty: the driver's own
    std::string boot_id;      // of the machine now
    bool requeue = true;      // if false, the task fails when a shutdown or a reboot interrupts it

    std::function<std::string(std::string_view)> redact = {};  // removes secrets; may be null
    bool stops_when_cut_off = false;                           // the group has stop_on_client_after
    // Although `requeue` is false, an orderly shutdown is followed by a new attempt in this allocation.
    bool resumes_after_shutdown = false;
    // How long a shutdown waits between its report and the signal. The servers must learn of it before the
    // gang's other members fail for lack of this one.
    int64_t shutdown_notice_ns = 0;
    std::optional<ReportedEnd> reported_end = {};
};

// The entry of TaskRecord.hooks that identifies the last stop warning which the task was sent.
inline constexpr const char* kWarningStateKey = "warning";

// ---- events

namespace task_event {
struct Restarted {};            // first event after loading a stored record
struct GateOpened {             // its turn in the lifecycle has come
    bool for_shutdown = false;  // a poststop task runs now, and again when its allocation ends
};
struct SetupDone {
    client::ReservedDevices devices;
    uint32_t dynamic_user = 0;
};
struct SetupFailed {
    model::TaskEvent event;  // "Setup Failure", "Failed Validation", "Driver Failure"
    Retry retry = Retry::No;
};
struct AwaitsNode {      // during SETUP: something of the node, such as a volume, does not respond
    std::string reason;  // empty when the wait has ended
};
struct Started {
    client::TaskHandle handle;
    client::NetworkOverride network;
};
struct StartFailed {
    std::string error;
    Retry retry = Retry::No;
    bool asked = true;  // false: the driver never heard of the start, so there is nothing to destroy
    bool interrupts = false;  // the node is broken, so a batch task counts as interrupted
    bool driver_unhealthy = false;
};
struct StartUnknown {};  // the driver died during StartTask
struct Recovered {
    std::string build;                     // of the plugin that has it now; empty: not known
    client::NetworkOverride network = {};  // used only if the response to StartTask was lost
    bool exited = false;                   // reported for batch tasks, and during the node's shutdown
};
struct RecoverFailed {
    std::string error;
};  // the driver answered: it does not have it
struct RecoverRefused {
    std::string error;
};                    // another executable than the one that ran it cannot take it over, or there is none
struct Unreachable {  // the driver cannot tell at present whether the task exists
    std::string error;
};
struct Listed {           // during SETUP: the driver's tasks were checked for an earlier copy of this one
    std::string task_id;  // empty if there is none
};
struct DestroyFailed {
    enum class Cause {
        PluginLost,  // or the call timed out
        Retryable,
        Refused,    // any other error about a task that the driver knows
        Ambiguous,  // the error may only mean that the task is unknown, or the driver is not installed
    };
    std::string error;
    Cause cause = Cause::Retryable;
};
struct AllowAbandon {};  // once it is killed, the task need not wait for a driver that cannot remove it
struct DriverLost {};    // a call ended because the plugin is gone
struct DriverReady {};   // an instance of the plugin is up
struct Exited {
    client::ExitResult exit;
};
struct Destroyed {};  // logs are flushed, the driver has forgotten the instance
struct TimerFired {};
struct StopFailed {
    std::string error;
    Retry retry = Retry::No;
    bool answered = true;  // false if the plugin died or the call timed out
};
struct ForbidStart {};  // its allocation is stopping: a running instance may finish, but none starts
struct Preempted {};    // it is about to get the warning, after which no exit is a success
struct Kill {
    std::vector<model::TaskEvent> reasons;  // shown before "Killing"
    bool no_shutdown_delay = false;
};
struct Restart {  // asked for by an operator or a hook
    std::string reason;
    bool all =
        false;  // with the whole allocation: also what is dead, each when its turn in the lifecycle comes
    bool counts = false;  // as a failure, for the restart policy
};
struct Pause {          // or its end; the allocation opens the gate then
    std::string state;  // as TaskState.paused
    std::string message;
};
struct NodeShutdown {};  // this agent must not start the task any more
struct Interrupt {       // stops the task for the node's shutdown
    bool no_shutdown_delay = false;
};
struct Signal {
    std::string signal;
    std::string reason;
};
struct ServerContact {};  // first answer of a server since the agent started
struct Note {
    model::TaskEvent event;
};                 // only shown
struct OomKills {  // all that the driver has counted for the instance so far
    std::string task_id;
    uint64_t count = 0;
    bool node_out_of_memory = false;
};
struct Reachability {  // as the driver reports it for a task that it holds
    std::string task_id;
    std::string error;  // empty if the task is reachable
};
struct Used {  // since the last such event
    model::RunUsage more;
};
struct Remember {  // what a hook wants to find again
    std::string hook;
    std::string what;
};
struct Abort {
    model::TaskEvent event;
};  // the allocation could not be set up: dead and failed, never started
}  // namespace task_event

using TaskInput = std::variant<
    task_event::Restarted, task_event::GateOpened, task_event::SetupDone, task_event::SetupFailed,
    task_event::Started, task_event::StartFailed, task_event::StartUnknown, task_event::Recovered,
    task_event::RecoverFailed, task_event::RecoverRefused, task_event::DriverLost, task_event::DriverReady,
    task_event::Exited, task_event::Destroyed, task_event::TimerFired, task_event::StopFailed,
    task_event::Kill, task_event::Restart, task_event::Pause, task_event::Signal, task_event::ServerContact,
    task_event::Note, task_event::Remember, task_event::Abort, task_event::NodeShutdown,
    task_event::Interrupt, task_event::Unreachable, task_event::Listed, task_event::DestroyFailed,
    task_event::AllowAbandon, task_event::Reachability, task_event::ForbidStart, task_event::Preempted,
    task_event::OomKills, task_event::Used, task_event::AwaitsNode>;

// ---- actions, to be performed in order

namespace task_action {
// Store the record; actions after it wait until it is on disk.
struct Persist {
    client::TaskPhase phase;
    std::string record;  // serialized
};
struct Report {};    // the shown state has changed
struct RunSetup {};  // -> Unreachable | Listed, and without an earlier copy SetupDone | SetupFailed
struct StartTask {
    std::string task_id;
};  // -> Started | StartFailed | StartUnknown
struct RecoverTask {
    std::string task_id;
};  // with record().handle -> Recovered | RecoverFailed | RecoverRefused | Unreachable | DriverLost
struct WaitTask {
    std::string task_id;
};                 // -> Exited | DriverLost
struct StopTask {  // -> StopFailed; success shows as Exited
    std::string task_id;
    int64_t timeout_ns = 0;
    std::string signal;
};
struct StopStart {  // of a task that is still being started, say by the pull of its image -> Started |
                    // StartFailed
    std::string task_id;
    int64_t timeout_ns = 0;
    std::string signal;
};
struct Destroy {
    std::string task_id;
};                // flush logs, DestroyTask(force) -> Destroyed | DestroyFailed
struct Abandon {  // hands the task to the TaskReaper -> Destroyed
    std::string task_id;
    std::string error;
};
struct AwaitDriver {};  // -> DriverReady, of an instance that has not refused the task yet
struct ArmTimer {
    int64_t delay_ns = 0;
};  // replaces the timer -> TimerFired
struct SendSignal {
    std::string task_id;
    std::string signal;
};
}  // namespace task_action

using TaskAction =
    std::variant<task_action::Persist, task_action::Report, task_action::RunSetup, task_action::StartTask,
                 task_action::RecoverTask, task_action::WaitTask, task_action::StopTask,
                 task_action::StopStart, task_action::Destroy, task_action::AwaitDriver,
                 task_action::ArmTimer, task_action::SendSignal, task_action::Abandon>;
using TaskActions = std::vector<TaskAction>;

class TaskMachine {
 public:
    struct Tick {
        int64_t now_ns = 0;   // unix
        uint64_t random = 0;  // fresh bits
    };

    // A driver call that keeps failing: DestroyTask in EXITED, and otherwise the search for the task.
    struct Problem {
        std::string error;  // the latest, redacted
        int64_t since_ns = 0;
    };

    // A new task ("Task received by client" is its first event), or one loaded from the store.
    static TaskMachine fresh(TaskSpec spec, Tick tick);
    static TaskMachine loaded(TaskSpec spec, client::TaskRecord record) {
        return TaskMachine(std::move(spec), std::move(record));
    }

    TaskActions step(const TaskInput& input, Tick tick);

    const client::TaskRecord& record() const { return record_; }
    StopRequest stop_request() const { return stop_; }
    const TaskSpec& spec() const { return spec_; }
    void set_spec(TaskSpec spec) { spec_ = std::move(spec); }

    bool dead() const { return record_.phase() == client::DEAD; }
    bool waiting() const { return record_.phase() == client::WAITING; }
    bool failed() const { return record_.state().failed(); }
    bool paused() const;
    // It is not waiting for its gate. Only a pause or a restart of all closes that again.
    bool begun() const { return record_.phase() != client::WAITING; }
    // A task of this id may be alive in the driver.
    bool holds_instance() const;
    // The driver has it in hand: not while its plugin comes back.
    bool attached() const { return link_ == Link::Attached; }
    bool recovering() const {
        return link_ == Link::Recovering || link_ == Link::AwaitingDriver || link_ == Link::Unreachable;
    }
    const std::optional<Problem>& problem() const { return problem_ ? problem_ : driver_problem_; }
    const std::optional<Problem>& node_wait() const { return node_wait_; }
    bool shutting_down() const { return shutting_down_; }
    bool exited_earlier() const { return exited_earlier_; }
    // Returns true if an instance may be running, and nothing has stopped it for good or for the shutdown.
    bool interruptible() const;
    // The machine was restarted since: whatever driver is asked, it does not run any more.
    bool of_earlier_boot() const { return !record_.boot_id().empty() && record_.boot_id() != spec_.boot_id; }

 private:
    TaskMachine(TaskSpec spec, client::TaskRecord record)
        : spec_(std::move(spec)), record_(std::move(record)), stop_(StopRequest::load(record_)) {}

    void on(const task_event::Restarted&);
    void on(const task_event::GateOpened&);
    void on(const task_event::SetupDone&);
    void on(const task_event::SetupFailed&);
    void on(const task_event::AwaitsNode&);
    void on(const task_event::Started&);
    void on(const task_event::StartFailed&);
    void on(const task_event::StartUnknown&);
    void on(const task_event::Recovered&);
    void on(const task_event::RecoverFailed&);
    void on(const task_event::RecoverRefused&);
    void on(const task_event::DriverLost&);
    void on(const task_event::DriverReady&);
    void on(const task_event::Exited&);
    void on(const task_event::Destroyed&);
    void on(const task_event::TimerFired&);
    void on(const task_event::StopFailed&);
    void on(const task_event::ForbidStart&);
    void on(const task_event::Preempted&);
    void on(const task_event::Kill&);
    void on(const task_event::Restart&);
    void on(const task_event::Pause&);
    void on(const task_event::Signal&);
    void on(const task_event::ServerContact&);
    void on(const task_event::Note&);
    void on(const task_event::Reachability&);
    void on(const task_event::OomKills&);
    void on(const task_event::Remember&);
    void on(const task_event::Used&);
    void on(const task_event::Abort&);
    void on(const task_event::NodeShutdown&);
    void on(const task_event::Interrupt&);
    void on(const task_event::Unreachable&);
    void on(const task_event::Listed&);
    void on(const task_event::DestroyFailed&);
    void on(const task_event::AllowAbandon&);

    void enter(client::TaskPhase phase);
    void show(model::TaskEvent event);
    void show_state(std::string_view state);
    void persist();
    void begin_setup();
    void wait_out_delay();
    void skip_shutdown_delay();
    void stop_when_possible();
    void begin_stop();
    void send_stop();
    void stop_start();
    void end_instance();  // EXITED: report, store, destroy
    void decide();        // what follows EXITED
    void adopt_reported_end();
    void restart_on_request(StopRequest::Kind requested);
    void apply_restart_policy(bool success);
    void die();
    bool stops_for_shutdown() const { return stop_.kind() == StopRequest::Shutdown; }
    // This agent will not run the task again. Unlike a restart, such a stop cancels a start in progress.
    bool stop_is_final() const { return stop_.kills() || stops_for_shutdown(); }
    void request(StopRequest::Kind kind);
    bool succeeded() const { return record_.state().end_cause() == model::END_SUCCEEDED; }
    // A shutdown may cause an exit indirectly, by stopping a task that this one works with.
    bool exit_during_shutdown() const { return shutting_down_ && !exited_earlier_; }
    void await_next_agent();
    void end_for_shutdown();
    void recover();
    bool may_be_running() const;
    bool must_end() const;
    bool may_abandon() const { return abandon_allowed_ && stop_.kills(); }
    bool delay_forced_end(Retry retry);
    void force_end(const std::string& error);
    void set_problem(const std::string& error);
    void report_problem(std::string_view summary, const std::string& error);
    void clear_problem();
    void hurry_retry();
    bool retry_failed_call();

    TaskSpec spec_;
    client::TaskRecord record_;
    StopRequest stop_;  // changed only by request(), which stores it in the record

    // Not stored: what is under way in this process.
    enum class Link { None, Recovering, Attached, AwaitingDriver, Refused, Unreachable };
    Link link_ = Link::None;
    int stop_attempts_ = 0;
    int64_t stop_began_ns_ = 0, stop_waited_ns_ = 0;  // 0 before the first attempt; the sum of the backoffs
    std::optional<Problem> problem_;
    std::optional<Problem> driver_problem_;  // from Reachability; it is only reported
    std::optional<Problem> node_wait_;       // from AwaitsNode
    int retries_ = 0;                        // of the failing call
    int64_t failing_since_ns_ = 0;
    bool destroy_due_ = false;  // DestroyTask has failed, and has not been sent again
    bool abandon_allowed_ = false;
    int lost_starts_ = 0;  // one after the other: of which the driver knew nothing afterwards
    bool setup_running_ = false;
    bool server_contacted_ = false;
    bool shutting_down_ = false;
    bool start_forbidden_ = false;
    bool exited_earlier_ = false;  // before it was recovered, or before the shutdown began

    Tick tick_;  // of the step under way
    TaskActions actions_;
};

}  // namespace drover::agent
