// SPDX-License-Identifier: Apache-2.0
// What the tasks of one allocation mean to one another, as pure functions over their states: whose turn it is
// (lifecycle), who must end because another ended (leader, siblings, main tasks), in which order, and what
// the allocation is to the outside. Called by alloc_machine.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

namespace drover::agent {

enum class TaskRole { Main, Prestart, PrestartSidecar, Poststart, PoststartSidecar, Poststop };

struct TaskView {
    std::string name;
    TaskRole role = TaskRole::Main;
    bool leader = false;
    bool begun = false;       // it left WAITING
    bool running = false;     // shown as running
    bool restarting = false;  // to end and begin again with others: nothing starts before all have ended
    bool dead = false;
    bool failed = false;
    bool killing = false;  // already asked to end
    bool paused = false;   // by its schedule or an operator: its gate stays closed
    // The machine's own:
    bool by_operator = false;    // paused or not, its schedule has no say
    bool steady = false;         // runs, and is not to begin again
    bool attached = false;       // its driver has it in hand
    bool held = false;           // a driver may have an instance of it
    bool rebooted = false;       // it was begun before the machine was restarted
    int64_t started_at_ns = 0;   // of the present run, or of the last one
    bool in_setup = false;       // its hooks are running
    bool recovering = false;     // the driver has not confirmed yet that it still runs
    bool interruptible = false;  // see TaskMachine::interruptible()
    std::string warned = {};     // the key of the last stop warning that it was sent
    bool signalled = false;      // no exit of this instance is a success any more
    bool succeeded = false;      // it exited with 0 before it was told to stop
    bool interrupted = false;    // it failed through no fault of its own
    uint32_t resumes = 0;        // see TaskRecord.resumes
    std::string node_wait = {};  // why its setup waits for the node; empty if it does not
    int64_t node_wait_since_ns = 0;
};

struct KillOrder {
    enum class Why { Stop, SiblingFailed, LeaderDead, MainDead };
    std::string task;
    Why why = Why::Stop;
    std::string sibling;  // SiblingFailed: which one

    friend bool operator==(const KillOrder&, const KillOrder&) = default;
};

struct Coordination {
    std::vector<std::string> start;  // their gate opens now
    std::vector<KillOrder> kill;     // to be asked to end now; later ones follow when these are dead

    friend bool operator==(const Coordination&, const Coordination&) = default;
};

enum class Wanted {
    Run,
    Stop,     // end all; poststop tasks then run
    Abandon,  // end all, poststop tasks too: the allocation is being destroyed
};

Coordination coordinate(const std::vector<TaskView>& tasks, Wanted wanted);

// Returns true if the allocation's tasks are being stopped for good.
bool is_ending(const std::vector<TaskView>& tasks, Wanted wanted);

// Whose turn it is to end, when all that are not dead shall: the leader, then everything but sidecars, then
// those. Empty while the end of one that was asked already is awaited.
std::vector<std::string> next_to_end(const std::vector<TaskView>& tasks);

bool all_dead(const std::vector<TaskView>& tasks);
// Returns true if the leader task, or else every main task, has succeeded. Without either, the prestart and
// poststart tasks count.
bool work_succeeded(const std::vector<TaskView>& tasks);

// "pending" "running" "complete" "failed" and its description. The servers give an allocation's ports, devices and
// memory away when it has failed, so it has not before every task that holds some of them is dead.
struct ClientStatus {
    std::string status;
    std::string description;

    friend bool operator==(const ClientStatus&, const ClientStatus&) = default;
};
ClientStatus client_status(const std::vector<TaskView>& tasks);

TaskRole task_role(const std::string& hook, bool sidecar);

}  // namespace drover::agent
