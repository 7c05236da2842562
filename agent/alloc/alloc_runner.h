// SPDX-License-Identifier: Apache-2.0
// AllocRunner performs what the machine of one allocation decides: directories, hooks, task runners, storing,
// timers, reports. It decides nothing itself. All members are called on its strand(), except where said
// otherwise. Crash: see alloc_machine.h for what is stored when.
#pragma once
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "agent/alloc/alloc_machine.h"
#include "agent/alloc/hooks/hooks.h"
#include "agent/common/hook_runner.h"
#include "agent/common/strand.h"
#include "agent/store/store.h"
#include "agent/task/task_runner.h"

namespace drover::agent {

struct NodeServices;

class AllocRunner final : public AllocControl, public std::enable_shared_from_this<AllocRunner> {
 public:
    // Shared by all allocation runners, which it must outlive. Every member is thread-safe.
    struct Deps {
        std::vector<AllocHook> hooks;  // in order
        TaskDeps tasks;                // passed on to the task runners
        boost::asio::io_context& io;
        boost::asio::thread_pool& pool;          // for blocking work
        boost::asio::thread_pool& removal_pool;  // deleting millions of files must not delay any task
        Store& store;
        LogCollector& logs;
        NodeServices& services;
        std::shared_ptr<Tokens> tokens;
        const agentconfig::Client& client;
        std::string boot_id;
    };
    struct Callbacks {
        // What a client may write of an allocation: ID, ClientStatus, ClientDescription, TaskStates,
        // DeploymentStatus.
        std::function<void(std::unique_ptr<model::Allocation> update)> changed;
        std::function<void(const std::string& id)> settled;  // the servers know how it ended
        std::function<void(const std::string& id)> destroyed;
    };

    // From any thread; nothing happens before begin_*().
    AllocRunner(const Deps& deps, std::shared_ptr<const model::Allocation> alloc, Callbacks callbacks);
    ~AllocRunner() override;

    const std::string& id() const { return id_; }       // any thread
    Strand strand() const override { return strand_; }  // any thread
    const AllocDir& dir() const { return dir_; }        // any thread

    using Orphans = std::map<std::string, std::string>;  // instances of which no record tells: task name -> task id
    void begin_new(const Orphans& orphans);
    void begin_loaded(const Store::StoredAlloc& stored, const Orphans& orphans);

    void update(std::shared_ptr<const model::Allocation> alloc);  // a newer version from the server
    void force_update(std::shared_ptr<const model::Allocation> alloc);  // whatever its index
    model::Allocation current() const;  // alloc(), with its present client status and task states
    void server_contact() { input(alloc_event::ServerContact{}); }
    void servers_silent(int64_t for_ns) { input(alloc_event::ServersSilent{for_ns, received_at_ns_}); }
    void acknowledged(const std::string& client_status) { input(alloc_event::Acknowledged{client_status}); }
    // Ends every task, then removes directory, FIFOs and records; destroyed() is called at the end.
    void destroy();
    // Lets the allocation end even if a driver cannot remove its tasks. The TaskReaper then keeps trying.
    void allow_abandon();
    void hurry() { input(alloc_event::Hurry{}); }
    // An orderly end of the agent: nothing is touched, nothing happens here any more.
    void detach();
    void stop_for_shutdown(alloc_event::NodeShutdown::Urgency urgency);
    bool stopped_for_shutdown() const { return stopped_for_shutdown_; }  // any thread

    // For the API; an empty task means all of them. NotFound for an unknown task; Unavailable, to be asked
    // again, until the hooks are ready.
    Status restart(const std::string& task, bool all_tasks, std::string_view requester = "User");
    Status pause(const std::string& task,
                 std::optional<bool> paused);  // of one task; none: as its schedule says
    Result<std::string> pause_state(const std::string& task) const;
    void signal(const std::string& task, const std::string& signal, std::function<void(Status)> done,
                std::string_view requester = "User");
    Result<std::unique_ptr<ports::ExecSession>> exec(const std::string& task,
                                                     const sdk::ExecRequest& request) override;
    using Samples = std::map<std::string, sdk::TaskStats>;
    void stats(const std::string& task, std::function<void(Result<Samples>)> done);
    void driver_event(const sdk::TaskEvent& event);
    void check_oom_kills();
    void log_disk_full(const std::string& task, const std::string& message);

    // Defined in alloc_disk.cpp.
    struct DiskUse {
        std::string alloc_id;
        FileUsage directory, drivers;
        uint64_t size_bytes = 0;
        Isolation isolation = Isolation::Privileged;
    };
    // Calls `done` on the strand. Reuses a measurement of up to `age_max_ns`, or older if measuring is slow.
    void measure_disk(int64_t age_max_ns, std::function<void(const DiskUse&)> done);
    uint64_t disk_bytes() const { return disk_bytes_; }  // any thread: the latest measurement
    void evict_for_disk(const std::string& reason);      // fails all tasks at once

    bool terminal() const { return terminal_at_ns() != 0; }  // every task is dead
    int64_t terminal_at_ns() const { return machine_.record().terminal_at_ns(); }
    bool over() const { return over_; }  // any thread: terminal, and the tasks' output is in the files
    bool keeps_disk() const { return keeps_disk_; }  // any thread: a replacement may need its disk
    HandoverWait handover_wait() const { return handover_wait_; }  // any thread
    const TaskRunner* find(const std::string& task) const;

    // For its hooks.
    const std::shared_ptr<const model::Allocation>& alloc() const override { return alloc_; }
    void use_network(const AllocNetwork& network) override;
    void report_wait(
        const std::string& why) override;  // also before it begins; nothing once a task has begun
    void set_handover_wait(HandoverWait wait) override { handover_wait_ = wait; }
    void emit_event(const model::TaskEvent& event) override;
    bool is_recovering() const override { return earlier_services_ != nullptr; }
    bool has_run() const override { return machine_.has_run(); }
    bool serving() const override { return machine_.serving(views()); }
    void release_disk() override { keeps_disk_ = false; }
    void restart_failed(const std::string& why) override;
    void health_changed() override { evaluate_soon(); }

 private:
    using Done = std::function<void(Status)>;
    using StoredTasks = decltype(Store::StoredAlloc::tasks);
    void make_tasks(const StoredTasks& stored, const Orphans& orphans, const std::string& boot_id);
    void input(const AllocInput& event);
    void evaluate_soon();
    void perform(const alloc_action::Persist& action);
    void perform(const alloc_action::BuildDirs& action);
    void perform(const alloc_action::PrepareHooks& action);
    void perform(const alloc_action::CancelHooks& action);
    void perform(const alloc_action::NotifyHooks& action);
    void perform(const alloc_action::StopHooks& action);
    void perform(const alloc_action::ResumeStarts& action);
    void perform(const alloc_action::SendToTask& action);
    void perform(const alloc_action::WarnTask& action);
    void perform(const alloc_action::Report& action);
    void perform(const alloc_action::Settled& action);
    void perform(const alloc_action::ArmTimer& action);
    void perform(const alloc_action::Remove& action);
    void perform(const alloc_action::Release& action);

    void check_start(const std::string& name, Done done);
    void check_hooks(Done done);
    void stop_own_hooks();
    void log_hook(const char* what, size_t row, const Status& status) const;
    void keep_network_status();
    AllocSpec spec() const;
    int64_t disk_size_mb() const;
    DiskUse disk_use() const;
    void start_measuring_disk();
    std::vector<TaskView> views() const;
    std::unique_ptr<model::Allocation> new_update() const;
    Status begun() const;  // Unavailable while its tasks cannot be asked yet
    void forward(const std::string& task, const TaskInput& event);
    // A callback that runs on the strand, unless this runner is gone or detached by then.
    template <class F>
    auto on_strand(F&& f) {
        return callback_on(strand_, weak_from_this(),
                           [f = std::forward<F>(f)](AllocRunner& self, auto&&... arguments) mutable {
                               if (!self.detached_) f(self, std::forward<decltype(arguments)>(arguments)...);
                           });
    }

    const Deps& deps_;
    Strand strand_;
    std::shared_ptr<const model::Allocation> alloc_;
    const std::string id_;
    const int64_t received_at_ns_ = unix_now();
    Callbacks callbacks_;
    AllocDir dir_;
    AllocMachine machine_;
    std::map<std::string, std::shared_ptr<TaskRunner>> tasks_;  // from begin_*() on
    std::shared_ptr<HookRunner> hooks_;                         // from begin_*() on
    std::vector<Done> starts_;  // of tasks, that wait for what the hooks make anew
    std::optional<model::AllocNetworkStatus> network_status_;
    // Of an agent before this one: they stay known until the hooks have heard which of the tasks still run.
    std::shared_ptr<void> earlier_services_;
    boost::asio::steady_timer timer_;
    std::atomic<bool> keeps_disk_;
    std::atomic<uint64_t> disk_bytes_ = 0;
    FileUsage directory_usage_, driver_usage_;
    int64_t disk_measured_at_ns_ = 0, disk_measuring_ns_ = 0;  // monotonic time, and how long it took
    std::vector<std::function<void(const DiskUse&)>> disk_waiters_;
    std::atomic<HandoverWait> handover_wait_ = HandoverWait::None;
    std::atomic<bool> over_ = false;
    std::atomic<bool> stopped_for_shutdown_ = false;
    bool shutting_down_ = false;
    bool abandon_allowed_ = false;
    bool evaluation_posted_ = false;  // the machine will be told that the tasks have changed
    bool detached_ = false;
};

}  // namespace drover::agent
