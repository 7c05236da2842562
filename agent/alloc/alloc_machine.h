// SPDX-License-Identifier: Apache-2.0
// The lifecycle of one allocation as a pure state machine: step(event, tasks, now) returns actions.
// AllocRunner performs them on the allocation's strand and feeds the results back as events.
//
// clang-format off
//   WAITING -Begin-> STORING -> BUILDING -> SETUP -HooksReady-> LIVE
//                                                                | all tasks are dead
//            GONE <- REMOVING <-Destroy- ENDED <-HooksStopped- ENDING
//                                          ^                     | a hook fails to stop
//                                          +---retry succeeds- STUCK
// clang-format on
//
// An allocation that fails its setup or is stopped early still enters LIVE, where its tasks end unstarted
// with an event that gives the reason.
//
// Crash safety: the record is stored before any resource is created, and erased after all are removed. The
// phase is not stored; a restarted agent derives BUILDING, SETUP or ENDING from the task records. Termination
// is stored once a server has acknowledged it. Until then, a restarted agent stops the hooks again.
//
// Each change in LIVE is reported to the servers. Termination is reported in ENDED, when ports and addresses
// are free, and also in STUCK, which may last a long time.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "agent/alloc/coordinator.h"
#include "agent/alloc/health.h"
#include "agent/task/task_machine.h"
#include "base/clock.h"
#include "model/run_schedule.h"
#include "proto/client/state.pb.h"

namespace drover::agent {

inline constexpr int64_t kUrgentStopTimeoutDefaultNs = 30 * kSecond;

// The fields of an allocation that the state machine reads. Replaced on each update.
struct AllocSpec {
    std::string error;  // why the allocation cannot run; empty if it can
    bool stop = false;  // the servers have stopped the allocation
    // The servers have its final report. The stored records lack that end if the disk was broken at the time.
    bool reported = false;
    bool may_give_back = false;  // it returns to the queue at no cost if it ends before any task has started
    bool no_shutdown_delay = false;
    bool urgent_stop = false;  // others wait for the stop: a preemption, or a drain's deadline
    // How long delays and poststop tasks may postpone an urgent stop or a time limit. 0 for a forced stop.
    int64_t urgent_stop_timeout_ns = kUrgentStopTimeoutDefaultNs;
    int64_t shutdown_delay_ns = 0;    // the group's shutdown_delay
    int64_t max_run_duration_ns = 0;  // 0 means no limit
    // When a gang member was placed, by the servers' clock. Its time limit counts from then. 0 outside gangs.
    int64_t placed_at_ns = 0;
    int64_t age_ns = 0;      // how long after that the servers sent the allocation, if they say so
    bool timed_out = false;  // the servers have stopped the allocation at its gang's deadline
    bool preempted = false;
    int64_t stop_on_client_after_ns = 0;  // 0 means never
    std::string warning_signal;           // empty without a `warning` block
    int64_t warning_before_ns = 0;
    // If true, tasks start again after a reboot without waiting for contact with the servers. Set for system
    // jobs, which may provide the network route to the servers.
    bool starts_offline = false;
    std::string deployment_id;
    model::AllocDeploymentStatus deployment_status;  // as last received from the servers
    std::optional<HealthRules> health;               // unset if health is not tracked
    // How many checks decide whether it serves. Unset for batch work, which does not report that.
    std::optional<int> serving_checks;
    // The run schedule of each task, by task name. An entry holds an error if this node lacks the schedule's
    // time zone, or if an older drover version accepted an invalid schedule.
    std::map<std::string, Result<model::RunSchedule>> schedules;
};

// ---- events

namespace alloc_event {
struct Begin {  // starts a new allocation
    std::string boot_id;
    int64_t received_at_ns = 0;  // when it arrived from the servers
};
struct Restarted {};  // first event after loading a stored record
struct Stored {};
struct DirsBuilt {
    std::string error;  // empty on success, as in the events below
};
struct HooksReady {
    std::string error;
};
struct HooksLost {  // a hook's resource, such as the network, was found missing before a task start
    std::string what;
};
struct HooksStopped {
    std::string error;
};
struct TasksChanged {
    ChecksView checks;
};
struct TimerFired {};
struct Updated {
    AllocSpec spec;
};
struct ServerContact {};  // first server response since the agent started
struct ServersSilent {    // repeated while heartbeats get no response
    int64_t for_ns = 0;
    int64_t received_at_ns = 0;  // of the allocation
};
struct Acknowledged {  // a server has stored this status
    std::string client_status;
};
struct Restart {  // stops the tasks and starts them again, both in lifecycle order
    std::vector<std::string> tasks;
    std::string reason;
    bool dead_too = false;
    bool counts = false;  // if true, the restart counts as a failure under the restart policy
};
struct Pause {  // an operator pauses or resumes a task
    std::string task;
    std::optional<bool> paused;  // if unset, the task follows its schedule again
};
struct NodeShutdown {  // stops the tasks until the next agent runs; repeated with rising urgency
    enum class Urgency { Orderly, SkipDelays, AllAtOnce };
    Urgency urgency = Urgency::Orderly;
};
struct Hurry {};    // makes the stop urgent, because an urgent one waits for it
struct Destroy {};  // stops the allocation and removes all its state
struct Removed {
    std::string error;
};
}  // namespace alloc_event

using AllocInput =
    std::variant<alloc_event::Begin, alloc_event::Restarted, alloc_event::Stored, alloc_event::DirsBuilt,
                 alloc_event::HooksReady, alloc_event::HooksLost, alloc_event::HooksStopped,
                 alloc_event::TasksChanged, alloc_event::TimerFired, alloc_event::Updated,
                 alloc_event::ServerContact, alloc_event::Acknowledged, alloc_event::Restart,
                 alloc_event::Pause, alloc_event::NodeShutdown, alloc_event::Hurry, alloc_event::Destroy,
                 alloc_event::Removed, alloc_event::ServersSilent>;

// ---- actions, to be performed in order

namespace alloc_action {
struct Persist {  // Stores the record, ahead of any later task record. Completes with the Stored event.
    client::AllocRecord record;
};
struct BuildDirs {};     // completes with the DirsBuilt event
struct PrepareHooks {};  // runs the prestart hooks; completes with the HooksReady event
struct CancelHooks {};   // interrupts PrepareHooks
struct NotifyHooks {
    enum class Stage { Running, Updated, BeforeKill, Exited };
    Stage stage;
};
struct StopHooks {};   // completes with the HooksStopped event
struct ResumeStarts {  // Unblocks the task starts that have been waiting since a HooksLost event.
    std::string error;
};
struct SendToTask {  // sends `input` to a task; a TasksChanged event follows
    std::string task;
    TaskInput input;
};
struct WarnTask {  // signals all processes of a task; TaskView::warned then becomes `key`
    std::string task;
    std::string signal;
    std::string reason;
    std::string key;
};
struct Report {};   // sends the status to the servers
struct Settled {};  // the servers have acknowledged the terminal status
// Sets the timer, replacing any earlier setting. Its expiry produces a TimerFired event.
struct ArmTimer {
    int64_t delay_ns = 0;
};
struct Remove {};   // deletes the allocation's files, then its record; completes with Removed
struct Release {};  // tells the agent that it can destroy this allocation's runner
}  // namespace alloc_action

using AllocAction =
    std::variant<alloc_action::Persist, alloc_action::BuildDirs, alloc_action::PrepareHooks,
                 alloc_action::CancelHooks, alloc_action::NotifyHooks, alloc_action::StopHooks,
                 alloc_action::ResumeStarts, alloc_action::SendToTask, alloc_action::WarnTask,
                 alloc_action::Report, alloc_action::Settled, alloc_action::ArmTimer, alloc_action::Remove,
                 alloc_action::Release>;
using AllocActions = std::vector<AllocAction>;

class AllocMachine {
 public:
    enum class Phase { Waiting, Storing, Building, Setup, Live, Ending, Stuck, Ended, Removing, Gone };

    explicit AllocMachine(AllocSpec spec, client::AllocRecord record = {})
        : spec_(std::move(spec)), record_(std::move(record)) {}

    // `tasks` is the current state of all the allocation's tasks.
    AllocActions step(const AllocInput& input, std::vector<TaskView> tasks, int64_t now_ns);
    // Moves the deadlines along with a step of the wall clock, which shows as a change of the boot time.
    // Call it before step().
    void follow_clock(const std::string& boot_id, int64_t boot_time_ns, int64_t now_ns);

    const client::AllocRecord& record() const { return record_; }
    Phase phase() const { return phase_; }
    // Returns the desired state of the tasks.
    Wanted wanted() const;
    ClientStatus status(const std::vector<TaskView>& tasks) const;
    // Sets the client status, its description, the cause of the end, and whether the allocation serves.
    void write_status(const std::vector<TaskView>& tasks, model::Allocation& report) const;
    // Returns when the time limit ends, assuming that it begins now if it has not yet. 0 without a limit.
    int64_t deadline(int64_t now_ns) const;
    bool has_run() const;  // whether any task has ever begun to start
    // Returns whether a main task is running or will run, and is not being stopped.
    bool serving(const std::vector<TaskView>& tasks) const;
    // Returns true once a NodeShutdown event has taken full effect.
    bool stopped_for_shutdown(const std::vector<TaskView>& tasks) const;

 private:
    // The steps of a stop, whose cause is in the record. See alloc_machine_stop.cpp.
    enum class StopStep { None, Waiting, Signalling, CutShort };
    enum class Hooks { Ready, Lost, Renewing };
    using Stage = alloc_action::NotifyHooks::Stage;
    struct Shutdown {
        alloc_event::NodeShutdown::Urgency urgency = {};
        int64_t delay_began_ns = 0;  // of the group's shutdown_delay
        bool needs_poststop = false;
        bool done = false;  // nothing more will be started or stopped
    };

    void on(const alloc_event::Begin&);
    void on(const alloc_event::Restarted&);
    void on(const alloc_event::Stored&);
    void on(const alloc_event::DirsBuilt&);
    void on(const alloc_event::HooksReady&);
    void on(const alloc_event::HooksLost&);
    void on(const alloc_event::HooksStopped&);
    void on(const alloc_event::TasksChanged&);
    void on(const alloc_event::TimerFired&);
    void on(const alloc_event::Updated&);
    void on(const alloc_event::ServerContact&);
    void on(const alloc_event::ServersSilent&);
    void on(const alloc_event::Acknowledged&);
    void on(const alloc_event::Restart&);
    void on(const alloc_event::Pause&);
    void on(const alloc_event::NodeShutdown&);
    void on(const alloc_event::Hurry&);
    void on(const alloc_event::Destroy&);
    void on(const alloc_event::Removed&);

    void build_dirs();
    void prepare_hooks();
    void go_live();
    void end();

    void evaluate();  // derives the next actions from the current state
    void evaluate_tasks();
    void coordinate_tasks();
    void check_health();

    // Defined in alloc_machine_stop.cpp.
    bool stopping() const { return record_.stop_cause() != model::END_NONE; }
    void request_stop(model::EndCause cause);
    void give_back_if_overdue();
    void forbid_starts();
    void advance_stop();
    bool shutdown_delay_is_over(int64_t& began_ns);
    void cut_stop_short();
    int64_t urgent_since();
    model::EndCause end_cause(const std::vector<TaskView>& tasks) const;
    // Defined in alloc_machine_deadline.cpp.
    void start_gang_clock(int64_t received_at_ns);
    void apply_time_limit();
    bool awaits_preemption_warning();
    void warn_tasks(const std::string& key, int64_t warn_at_ns, const char* cause, int64_t stop_at_ns);
    // Defined in alloc_machine_restart.cpp.
    void restart(const alloc_event::Restart& request);
    void advance_restart();
    bool delays_restart(const std::string& name, bool counts) const;
    bool restarting(const TaskView& task) const;
    void renew_hooks();
    void update_stage();
    void notify_hooks(Stage stage);
    // Defined in alloc_machine_pause.cpp.
    void report_invalid_schedules();
    void apply_schedules();
    task_event::Pause by_schedule(const std::string& task);
    // Defined in alloc_machine_shutdown.cpp.
    void prevent_starts();
    void advance_shutdown(Shutdown& shutdown);
    void interrupt_tasks(Shutdown& shutdown);
    void run_poststop_tasks();

    void send(const std::string& task, TaskInput input);
    void report();
    void persist();
    // Returns whether `at_ns` has been reached. If not, schedules a wake-up for that time.
    bool due(int64_t at_ns);
    bool stopped_before_start() const;  // whether the allocation was stopped before any task began

    AllocSpec spec_;
    client::AllocRecord record_;

    // In-memory state, lost when the agent restarts.
    Phase phase_ = Phase::Waiting;
    StopStep stop_step_ = StopStep::None;
    bool skips_poststop_ = false;  // no task ever began
    bool destroyed_ = false;
    Hooks hooks_ = Hooks::Ready;
    std::string lost_;             // the message of the last HooksLost
    Stage stage_ = Stage::Exited;  // the last stage sent to the hooks, ignoring Updated
    bool serving_ = false;         // services may be registered, so the hooks need a BeforeKill
    bool contacted_ = false;
    bool hurried_ = false;
    std::optional<Shutdown> shutdown_;
    ChecksView checks_;
    int64_t restart_delay_began_ns_ = 0;  // of the group's shutdown_delay
    int64_t watched_since_ns_ = 0;        // when health tracking began
    // When to retry the failed step of the Stuck or Removing phase. It is 0 while an attempt is in progress.
    int64_t retry_at_ns_ = 0;
    int64_t stop_retries_ = 0;
    int64_t timer_at_ns_ = 0;

    // Valid during one step().
    std::vector<TaskView> tasks_;
    int64_t now_ns_ = 0;
    int64_t wake_at_ns_ = 0;
    bool sent_ = false;  // a task was sent an event, so tasks_ is stale until the next step
    AllocActions actions_;
};

}  // namespace drover::agent
