// SPDX-License-Identifier: Apache-2.0
// TaskRunner performs what the task machine decides: hooks, driver calls, storing, timers. It lives on its
// allocation's strand; every public member must be called there. It decides nothing itself. Crash: the
// machine's record is stored before and after each act; see task_machine.h for what a new agent does then.
#pragma once
#include <deque>
#include <functional>
#include <memory>
#include <string>

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>

#include "agent/allocdir/user_pool.h"
#include "agent/common/strand.h"
#include "agent/host/driver.h"
#include "agent/task/hooks/hook.h"
#include "agent/task/task_hooks.h"
#include "agent/task/task_machine.h"

namespace drover::agent {

class SharedCores;
class StartLimiter;
class Store;
class TaskReaper;
class Tokens;

class TaskRunner final : public TaskControl, public std::enable_shared_from_this<TaskRunner> {
 public:
    // Shared by all task runners, which it must outlive. Every member is thread-safe.
    struct Deps {
        std::vector<Hook> hooks;         // in order
        boost::asio::thread_pool& pool;  // for blocking work
        // For cleanup after an exit, which must not queue behind the starts of a thousand other tasks.
        boost::asio::thread_pool& end_pool;
        Store& store;
        UserPool& users;
        LogCollector& logs;
        ports::TaskSockets& sockets;
        std::shared_ptr<Tokens> tokens;
        std::shared_ptr<SharedCores> cores;
        std::shared_ptr<StartLimiter> start_limiter;
        std::shared_ptr<TaskReaper> reaper;
        DriverLookup driver;
        NodeSource node;
        const agentconfig::Client& client;
        std::string region, boot_id;
    };
    // On the strand, before each start: `done` when all is there that the allocation has for its tasks.
    using StartCheck = std::function<void(std::function<void(Status)> done)>;
    // `changed` is called on the strand whenever the shown state has changed. `alloc` has its job and this
    // task.
    TaskRunner(const Deps& deps, Strand strand, std::shared_ptr<const model::Allocation> alloc,
               std::string name, std::function<void()> changed, StartCheck start_check);
    ~TaskRunner() override;

    // One of these comes first. What they make of the task goes on with the event Restarted.
    void begin_fresh(const std::string& boot_id);  // of the machine when the allocation came
    void begin_loaded(client::TaskRecord record);
    // A task directory was found that no record tells of (the state file was lost): ask the driver by that
    // id.
    void begin_adopted(const std::string& task_id);
    // It ended before the state file was lost: it does not run again.
    void begin_ended(const model::TaskState& state);

    // Before a start; none: the host's network.
    void set_network(std::optional<sdk::NetworkIsolation> network) { network_ = std::move(network); }
    // `deadline` returns the Unix time at which the allocation's time limit ends, or 0.
    void set_deadline_source(std::function<int64_t()> deadline) { deadline_ = std::move(deadline); }
    // `restart` gets the restarts that hooks request, so that the group's shutdown_delay applies to them.
    void set_restart_handler(std::function<void(const std::string& reason)> restart) {
        restart_ = std::move(restart);
    }
    void input(const TaskInput& event);
    void update(std::shared_ptr<const model::Allocation> alloc);  // in place; also before begin_*()

    // `done` once the driver has answered; FailedPrecondition when it does not run, Unavailable while its
    // plugin is away.
    void signal(const std::string& signal, const std::string& reason,
                std::function<void(Status)> done) override;
    // Signals all the task's processes, and stores `key` under kWarningStateKey once the driver has
    // responded. After a crash in between, the signal is sent again.
    void warn(const std::string& signal, const std::string& reason, const std::string& key);
    // FailedPrecondition when the task does not run, else what the driver says.
    Result<std::unique_ptr<ports::ExecSession>> exec(const sdk::ExecRequest& request) override;
    // Whether nobody collects its output: the job says so, or the driver has a place of its own for it.
    void ask_logs_disabled(std::function<void(bool)> done) const;
    // The newest sample of the driver; the first call opens the stream, which closes some time after the last
    // one.
    void stats(std::function<void(Result<sdk::TaskStats>)> done);
    // Reports what the driver stores for the task outside the allocation's directory.
    void disk_usage(std::function<void(sdk::TaskStorage)> done);
    void check_oom_kills();  // asks the driver, and adds an event for new ones

    // Of a dead task: until it has answered without an error, something of its hooks may be left.
    void stop_hooks(LifecycleHook::Done done);

    // Ends open calls and timers; the task goes on. Nothing happens here any more.
    void detach();

    const TaskMachine& machine() const { return *machine_; }
    // An instance was started once, so there may be logs; false before begin_*().
    bool started() const { return machine_ && machine_->record().state().started_at() != 0; }
    const std::string& name() const { return name_; }
    const model::Task& task() const { return *task_; }

    // For its hooks: task_control.cpp.
    Strand strand() const override { return strand_; }
    const std::shared_ptr<TaskContext>& context() const override { return hook_context_; }
    const client::TaskRecord& record() const override { return machine_->record(); }
    StopRequest stop_request() const override { return machine_->stop_request(); }
    void emit_event(model::TaskEvent event) override;
    void add_usage(const model::RunUsage& more) override { input(task_event::Used{more}); }
    int64_t deadline() const override { return deadline_ ? deadline_() : 0; }
    void health_changed() override { changed_(); }
    void restart(const std::string& reason, bool counts) override;
    void fail(model::TaskEvent why) override;
    std::string hook_state(const std::string& hook) const override;
    void set_hook_state(const std::string& hook, const std::string& what) override;

 private:
    // After this many plugin crashes in a row during RecoverTask, the task is destroyed, or it might crash
    // its plugin for ever. A plugin that is killed from outside costs no task: the host recovers the suspects
    // alone and last (recover_queue.h).
    static constexpr int kRecoverDeathsMax = 5;

    void use(std::shared_ptr<const model::Allocation> alloc);
    void pump();
    void perform(const task_action::Persist& action);
    void perform(const task_action::Report& action);
    void perform(const task_action::RunSetup& action);
    void perform(const task_action::StartTask& action);
    void perform(const task_action::RecoverTask& action);
    void perform(const task_action::WaitTask& action);
    void perform(const task_action::StopTask& action);
    void perform(const task_action::StopStart& action);
    void perform(const task_action::Destroy& action);
    void perform(const task_action::Abandon& action);
    void perform(const task_action::AwaitDriver& action);
    void perform(const task_action::ArmTimer& action);
    void perform(const task_action::SendSignal& action);

    // A callback that runs on the strand, unless this runner is gone or detached by then.
    template <class F>
    auto on_strand(F&& f) {
        return callback_on(strand_, weak_from_this(),
                           [f = std::forward<F>(f)](TaskRunner& self, auto&&... arguments) mutable {
                               if (!self.detached_) f(self, std::forward<decltype(arguments)>(arguments)...);
                           });
    }
    TaskSpec spec() const;
    Result<std::shared_ptr<Driver>> driver() const;
    Status attached() const;  // Unavailable while the driver does not have the task in hand
    TaskContext make_context(sdk::Capabilities capabilities) const;
    void ask_capabilities();
    void find_earlier_copy(sdk::Capabilities capabilities);
    void await_start_permit(sdk::Capabilities capabilities);
    void run_hooks(sdk::Capabilities capabilities);
    void decode_config();
    // Notes that the start now waits for `what`, which a task event names if it takes long.
    void begin_wait(const char* what);
    void watch_wait();
    void report_wait();
    struct LifecycleState {
        client::TaskPhase phase;
        bool attached;
        bool ends;  // it runs, and was told to end: perhaps while its driver is away
    };
    LifecycleState lifecycle_state() const;
    void notify_hooks(const LifecycleState& before);
    void stop_existing_hooks();
    void notify_hooks_running();
    void update_hooks();
    void update_hook_context();
    void begin_hooks();
    std::shared_ptr<TaskContext> context_of_running(sdk::Capabilities capabilities) const;
    void setup_failed(model::TaskEvent event, Retry retry);
    void recover_with(const std::string& task_id, Result<sdk::Capabilities> capabilities);
    sdk::TaskHandle stored_handle(sdk::TaskConfig config) const;
    void finish_recovery(Driver& driver, const std::string& build);
    int64_t earlier_shutdown_ns() const;
    static client::NetworkOverride network_record(const std::optional<sdk::DriverNetwork>& network);
    void recover_failed(Driver& driver, uint64_t asked, const Error& error);  // asked: which instance
    enum class Recovered : bool { No, Yes };  // whether RecoverTask has just succeeded
    void destroy_in_driver(const std::string& task_id, Recovered recovered = Recovered::No);
    void destroy_refused(const Error& error, sdk::Capabilities capabilities);
    void destroy_failed(const Error& error, task_event::DestroyFailed::Cause cause);
    void finish_destroy();
    void start_failed(const Error& error);
    void reap_late_start(const std::string& task_id) const;
    void update_reaper();
    void when_connected(std::function<void()> then);
    bool runs_under_init() const;
    void send_warning(const std::string& signal, bool to_all, std::function<void(const Status&)> done);
    void release_all();
    void log_events();
    void note_oom_kills(const std::string& task_id, const sdk::ExitResult& exit);
    void open_stats();
    void update_cores();
    void confine();

    const Deps& deps_;
    Strand strand_;
    std::shared_ptr<const model::Allocation> alloc_;
    const model::TaskGroup* group_ = nullptr;
    const model::Task* task_ = nullptr;
    std::string name_;
    std::optional<sdk::NetworkIsolation> network_;
    std::function<void()> changed_;
    StartCheck start_check_;
    std::function<int64_t()> deadline_;
    std::function<void(const std::string&)> restart_;
    std::unique_ptr<TaskMachine> machine_;

    std::deque<TaskAction> queue_;
    bool storing_ = false;
    bool warning_in_flight_ = false;
    int64_t logged_until_ns_ = 0;  // events up to here are in the agent's log
    bool detached_ = false;
    std::optional<UserPool::Lease> user_;
    std::shared_ptr<HookRunner> hooks_;          // from the first start on
    std::shared_ptr<TaskContext> hook_context_;  // of the start under way; later only if a hook goes on
    bool hooks_left_ = false;  // they have begun something, here or in an agent before, and not ended it
    std::vector<LifecycleHook::Done> stop_waiting_;
    sdk::TaskConfig config_;                  // of the next start, made by the hooks
    std::shared_ptr<const void> api_socket_;  // of the last one, until the task is dead
    bool logs_drained_ = false;               // after the last exit: nothing is left in the FIFOs
    bool releasing_ = false;                  // a start that comes meanwhile waits
    bool setup_waits_ = false;
    std::shared_ptr<void> permit_;   // from StartLimiter, held during a start
    const char* awaited_ = nullptr;  // null unless the task is starting
    int64_t awaited_since_ns_ = 0;
    boost::asio::steady_timer wait_timer_{strand_};

    std::shared_ptr<void> cores_;             // holds its own, or watches what is left to it
    std::optional<std::string> confined_to_;  // empty: nobody knows, as after a start of the agent
    bool confining_ = false;

    std::unique_ptr<OpenCall> wait_;
    std::unique_ptr<OpenCall> connected_;
    uint64_t connected_serial_ = 0;  // which subscription a callback belongs to
    int connect_tries_ = 0;
    bool absence_told_ = false;  // that its driver is not installed any more
    int recover_deaths_ = 0;     // since the last answer to RecoverTask
    uint64_t refused_by_ = 0;    // the generation that could not take the task over
    boost::asio::steady_timer timer_;
    uint64_t timer_serial_ = 0;
    boost::asio::steady_timer retry_timer_;
    std::deque<std::function<void(Status)>> signal_done_;  // one for each SendSignal on its way, in order

    std::unique_ptr<OpenCall> stats_;
    std::optional<sdk::TaskStats> sample_;
    std::vector<std::function<void(Result<sdk::TaskStats>)>> stats_waiting_;
    boost::asio::steady_timer stats_timer_{strand_};
    bool stats_silent_ = false;    // the open stream has given nothing in all the time it had
    int64_t stats_wanted_at_ = 0;  // mono
    sdk::TaskStorage stored_;
};

}  // namespace drover::agent
