// SPDX-License-Identifier: Apache-2.0
// The life of one allocation as a pure machine: step(event, tasks, now) -> actions. alloc_runner performs the
// actions on the allocation's strand and feeds back what came of them. No clock, thread or file in here. What
// the tasks are doing comes with each step; what they are to do goes out as events of their own machines.
//
//   WAITING -its turn-> STORING -> BUILDING -> SETUP -hooks are ready-> LIVE
//                                                                        | every task is dead
//        GONE <- REMOVING <-to be destroyed- OVER <-hooks have stopped- ENDING
//                                             ^                          | they cannot
//                                             +-------tried again------ STUCK
//
// What could not be built or prepared, or is not wanted any more, goes on to LIVE all the same: there its
// tasks end without a start, with the reason.
//
// Crash: the allocation is stored before anything is made for it, and erased after everything is gone. No
// phase is stored: the tasks' records tell a new agent whether it begins at BUILDING, SETUP or ENDING. The
// end is stored once a server has heard of it; until then a new agent ends it again, which the hooks allow.
//
// The servers hear of each change in LIVE, and of the end in OVER, when ports and addresses are free again.
// STUCK is the exception: they hear all the same, for the end may be long in coming.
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
#include "model/run_schedule.h"
#include "proto/client/state.pb.h"

namespace drover::agent {

// What the machine needs of the allocation; made by alloc_spec.cpp, replaced at each update.
struct AllocSpec {
    std::string unusable;  // why nothing of it can run; empty: it can
    bool stop = false;     // the servers want it to end
    bool no_shutdown_delay = false;
    int64_t shutdown_delay_ns = 0;    // the group's
    int64_t max_run_duration_ns = 0;  // 0: as long as it likes
    bool before_servers = false;      // after a reboot it does not wait for them: it may be the way there
    std::string deployment_id;
    model::AllocDeploymentStatus deployment_status;  // as the servers have it
    std::optional<HealthRules> health;               // none: nobody asks
    // Of the tasks that have a schedule. An error: this node lacks its time zone, or the job is of a version
    // that did not check schedules.
    std::map<std::string, Result<model::RunSchedule>> hours;
};

// ---- events

namespace alloc_event {
struct Begin {  // its turn has come, and nothing of it is here yet
    std::string boot_id;
};
struct Restarted {};  // first event after loading a stored record
struct Stored {};
struct DirsBuilt {
    std::string error;  // here and below: empty when there was none
};
struct HooksReady {
    std::string error;
};
struct HooksLost {  // a task is to start, and what a hook had made for it is gone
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
struct ServerContact {};  // first answer of a server since the agent started
struct Acknowledged {     // a server has this status now
    std::string client_status;
};
struct Restart {  // of several tasks: they end as when the allocation is stopped, and begin as at its start
    std::vector<std::string> tasks;
    std::string reason;
    bool dead_too = false;
    bool counts = false;  // as a failure, for the restart policy
};
struct Pause {  // by an operator
    std::string task;
    std::optional<bool> paused;  // none: its schedule decides again
};
struct Destroy {};  // nobody wants it any more: end it and remove everything
struct Removed {
    std::string error;
};
}  // namespace alloc_event

using AllocInput =
    std::variant<alloc_event::Begin, alloc_event::Restarted, alloc_event::Stored, alloc_event::DirsBuilt,
                 alloc_event::HooksReady, alloc_event::HooksLost, alloc_event::HooksStopped,
                 alloc_event::TasksChanged, alloc_event::TimerFired, alloc_event::Updated,
                 alloc_event::ServerContact, alloc_event::Acknowledged, alloc_event::Restart,
                 alloc_event::Pause, alloc_event::Destroy, alloc_event::Removed>;

// ---- actions, to be performed in order

namespace alloc_action {
struct Persist {  // -> Stored; what tasks store after this comes after it on the disk
    client::AllocRecord record;
};
struct BuildDirs {};     // -> DirsBuilt
struct PrepareHooks {};  // -> HooksReady
struct CancelHooks {};   // what is being prepared is not wanted any more
struct TellHooks {
    enum class Turn { Running, Updated, BeforeKill, Exited };
    Turn turn;
};
struct StopHooks {};   // -> HooksStopped
struct AnswerStarts {  // to the tasks that wait for what was lost
    std::string error;
};
struct Tell {  // -> TasksChanged
    std::string task;
    TaskInput input;
};
struct Report {};   // to the servers
struct Settled {};  // they know how it ended
struct ArmTimer {
    int64_t delay_ns = 0;
};                 // replaces the timer -> TimerFired
struct Remove {};  // all that it has left here, its record last -> Removed
struct LetGo {};   // nothing is left to be done
}  // namespace alloc_action

using AllocAction =
    std::variant<alloc_action::Persist, alloc_action::BuildDirs, alloc_action::PrepareHooks,
                 alloc_action::CancelHooks, alloc_action::TellHooks, alloc_action::StopHooks,
                 alloc_action::AnswerStarts, alloc_action::Tell, alloc_action::Report, alloc_action::Settled,
                 alloc_action::ArmTimer, alloc_action::Remove, alloc_action::LetGo>;
using AllocActions = std::vector<AllocAction>;

class AllocMachine {
 public:
    enum class Phase { Waiting, Storing, Building, Setup, Live, Ending, Stuck, Over, Removing, Gone };

    explicit AllocMachine(AllocSpec spec, client::AllocRecord record = {})
        : spec_(std::move(spec)), record_(std::move(record)) {}

    // `tasks` are as they are now, all of them.
    AllocActions step(const AllocInput& input, std::vector<TaskView> tasks, int64_t now_ns);

    const client::AllocRecord& record() const { return record_; }
    Phase phase() const { return phase_; }
    // What shall become of its tasks.
    Wanted wanted() const;
    ClientStatus status(const std::vector<TaskView>& tasks) const;
    bool has_run() const;  // something of it has begun, ever
    // A main task runs or is going to, and nothing is stopping it.
    bool serving(const std::vector<TaskView>& tasks) const;

 private:
    // Why it ends; a later one outweighs those before it.
    enum class End { None, Stopped, NeverRan, TimeOver, Destroyed };
    enum class Hooks { Ready, Lost, Renewing };
    using Turn = alloc_action::TellHooks::Turn;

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
    void on(const alloc_event::Acknowledged&);
    void on(const alloc_event::Restart&);
    void on(const alloc_event::Pause&);
    void on(const alloc_event::Destroy&);
    void on(const alloc_event::Removed&);

    void build_dirs();
    void prepare_hooks();
    void go_live();
    void end();

    void look();  // at all there is, for what is to be done now
    void look_at_tasks();
    void end_in_time();
    void coordinate_tasks();
    void check_health();
    // alloc_machine_restart.cpp
    void restart(const alloc_event::Restart& asked);
    void restart_in_turn();
    bool restarting(const TaskView& task) const;
    void renew_hooks();
    void tell_turns();
    void tell_hooks(Turn turn);
    // alloc_machine_pause.cpp
    void show_unusable_schedules();
    void follow_schedules();
    task_event::Pause by_schedule(const std::string& task);

    void tell(const std::string& task, TaskInput input);
    void report();
    void persist();
    bool due(int64_t at_ns);  // else the timer is for then, at the latest
    bool unwanted() const;    // ends before anything of it has begun

    AllocSpec spec_;
    client::AllocRecord record_;

    // Not stored: what is under way in this process.
    Phase phase_ = Phase::Waiting;
    End end_ = End::None;
    Hooks hooks_ = Hooks::Ready;
    std::string lost_;          // what the hooks had made
    Turn turn_ = Turn::Exited;  // the last one that the hooks were told, apart from updates
    bool serving_ = false;      // a task has begun while serving(), so the hooks are owed a BeforeKill
    bool contacted_ = false;
    ChecksView checks_;
    int64_t watched_since_ns_ = 0;  // by check_health()
    int64_t again_at_ns_ = 0;       // STUCK, REMOVING: the next try; 0: one is under way
    int64_t stop_pause_ns_ = 5'000'000'000;
    int64_t timer_at_ns_ = 0;

    // Of the step under way.
    std::vector<TaskView> tasks_;
    int64_t now_ns_ = 0;
    int64_t wake_at_ns_ = 0;
    bool told_ = false;  // tasks were told something: what depends on their views waits for the next look
    AllocActions actions_;
};

}  // namespace drover::agent
