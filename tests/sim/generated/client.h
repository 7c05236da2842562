// SPDX-License-Identifier: Apache-2.0
// A simulated client. The real AllocMachine, TaskMachine and StartGate make its decisions. Only their
// surroundings are imitated: the driver, the state store and the connection to the servers.
#pragma once
#include "agent/alloc/alloc_spec.h"
#include "agent/alloc/start_gate.h"
#include "model/node_conditions.h"
#include "model/node_faults.h"
#include "model/volumes.h"
#include "simulator/servers.h"
#include "tests/sim/generated/ledger.h"

namespace drover::server::sim::generated {

class Client;
using AllocationPtr = std::shared_ptr<const model::Allocation>;

struct StoredAlloc {
    AllocationPtr alloc;
    client::AllocRecord record;
    std::map<std::string, client::TaskRecord> tasks;
};

// Performs the actions of one allocation's state machines. It ends with its agent.
class Runner : public std::enable_shared_from_this<Runner> {
 public:
    Runner(Client& client, const AllocationPtr& alloc);
    void begin(const StoredAlloc* stored);  // null for a new allocation
    void update(const AllocationPtr& alloc);
    void input(const agent::AllocInput& event);
    void input(const std::string& task, const agent::TaskInput& event);
    void servers_silent(int64_t for_ns) { input(agent::alloc_event::ServersSilent{for_ns, received_at_}); }
    void evaluate();  // after a change of its tasks or its check
    void deliver_exits();
    void check_shutdown(int64_t began_at);  // once the tasks have stopped
    void write_status(model::Allocation& out) const;
    std::vector<agent::TaskView> views() const;
    const agent::AllocMachine& machine() const { return machine_; }

    Attempt& attempt;

 private:
    struct Task {
        agent::TaskMachine machine;
        uint64_t timer = 0;  // invalidates earlier timers
        bool awaits_exit = false;
    };
    void perform(const agent::AllocAction& action);
    void perform(const std::string& name, const agent::TaskAction& action);
    void after(int64_t delay, const std::function<void()>& work);
    void await_volume(const std::string& task);
    void run_node_check();
    void await_handover(const model::Allocation& current);
    void report();
    agent::TaskSpec task_spec(const model::Task& task) const;
    Process* find_process(const std::string& task);

    Client& client_;
    agent::AllocMachine machine_;
    std::map<std::string, Task> tasks_;
    const int64_t received_at_;
    uint64_t timer_ = 0;
    bool evaluation_posted_ = false;
};

class Client {
 public:
    Client(SimulatedRuntime& runtime, Servers& servers, Ledger& records, model::Node node,
           int64_t report_delay)
        : world(runtime),
          ledger(records),
          servers_(servers),
          node_(std::move(node)),
          report_delay_(report_delay) {}

    // These return false if they change nothing.
    bool boot();  // or only starts the agent; waits for a shutdown that is under way
    bool kill_agent();
    bool power_off();
    bool shut_down();
    bool set_partitioned(bool partitioned);
    bool set_volume_hung(bool hung);
    bool change_hardware(std::string_view verb);
    // Fails one kind of call for a while, so that the others overtake it. Each has its own backoff.
    void delay_stream(const std::string& stream, int64_t for_ns);

    const model::Node& node() const { return node_; }
    bool is_healthy() const {
        return agent_runs_ && !partitioned_ && !shutting_down_ && world.mono_now() >= late_until_;
    }
    bool disk_is_broken() const { return last_written_.has_value(); }
    bool volume_hangs() const { return !model::volume_fault(node_, volume_id).empty(); }
    std::string boot_id() const { return std::to_string(boots_); }

    // The driver. Its processes outlive the agent.
    void start_process(Attempt& attempt, const std::string& task, const std::string& task_id);
    void set_check(Attempt& attempt, bool passes);
    void signal_process(Attempt& attempt, Process& process, int64_t kill_timeout);
    void warn_process(Attempt& attempt, Process& process);
    void exit_process(Attempt& attempt, Process& process, int64_t delay, int code);

    // Restarts the main task once the servers permit it, as a template does that changed at `since`.
    void request_restart(const std::string& id, int64_t since);
    bool awaits_restart() const { return !memory_.restarts_due.empty(); }
    bool has_unsent_reports() const { return !memory_.unsent.empty(); }

    // For runners.
    void report(const model::Allocation& update);
    void on_ended(const std::string& id);
    void fetch(const std::vector<std::string>& ids,
               const std::function<void(std::vector<model::Allocation>)>& then,
               const std::function<void()>& failed);

    SimulatedRuntime& world;
    Ledger& ledger;
    std::map<std::string, std::shared_ptr<Runner>> runners;
    std::map<std::string, StoredAlloc> store;
    std::string volume_id;
    bool fails_batch_tasks = false, fails_batch_setup = false;
    bool check_finds_fault = false;  // the node's check fails after a task has

 private:
    using AllocList = std::map<std::string, uint64_t>;
    void after(int64_t delay, const std::function<void()>& work);
    template <class Response, class Request>
    void call(std::string_view method, Request request, const std::function<void(const Response&)>& then,
              const std::function<void()>& failed);
    void register_node();
    void update_node();
    void heartbeat();
    void watch_silence();
    void poll(uint64_t index);
    void send_inventory(uint64_t restore_index);
    void send_reports();
    void apply(const AllocList& list, std::vector<model::Allocation> allocs);
    void add(const AllocationPtr& alloc);
    void advance_gate();
    void advance_shutdown(int seconds);
    void mark_fault();
    bool set_disk_broken(bool broken);
    bool change_address();

    // What an agent loses when it ends.
    struct Memory {
        agent::StartGate gate;
        AllocList fetched;
        std::set<std::string> restarts_due;
        std::map<std::string, model::Allocation> unsent;
        bool polling = false, contacted = false, sending = false, updating = false;
        int64_t response_due = 0, answered_at = 0;
    };
    Servers& servers_;
    model::Node node_;
    const int64_t report_delay_;
    Memory memory_;
    std::set<std::string> kept_;  // allocations that a restore has removed
    // While the disk is broken, what it has of `store`. The disk works again when the agent has ended.
    std::optional<std::map<std::string, StoredAlloc>> last_written_;
    int64_t disk_broke_at_ = 0;
    std::string_view late_method_;
    int64_t late_until_ = 0;
    int address_ = 1;
    uint64_t boots_ = 1, agents_ = 0;
    bool agent_runs_ = false, partitioned_ = false, shutting_down_ = false, reboots_ = false;
};

}  // namespace drover::server::sim::generated
