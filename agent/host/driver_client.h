// SPDX-License-Identifier: Apache-2.0
// DriverClient: the Driver that runners hold, over whatever instance of the plugin lives at the moment. The
// supervisor attaches and detaches connections; calls go to the newest one, or wait for one, or fail as
// driver.h says.
//
// Threads: any. A mutex guards the few fields; no callback is made while it is held.
#pragma once
#include <boost/asio/steady_timer.hpp>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "agent/host/config_schema.h"
#include "agent/host/crash_policy.h"
#include "agent/host/driver.h"
#include "agent/host/limits.h"
#include "agent/host/plugin_rpc.h"
#include "agent/host/recover_queue.h"

namespace drover::agent {

class DriverClient : public Driver, public std::enable_shared_from_this<DriverClient> {
 public:
    using StatusListener = std::function<void(const DriverStatus&)>;
    DriverClient(std::string name, const HostLimits& limits, boost::asio::io_context& io,
                 StatusListener listener);
    ~DriverClient() override;

    // --- for the supervisor
    // A usable instance: calls that waited are sent, on_connected subscribers are told. `refresh` asks it for
    // a new fingerprint.
    void attach(std::shared_ptr<PluginRpc> rpc, ConfigSchema schema, sdk::Capabilities capabilities,
                std::string build, std::function<void()> refresh);
    // The instance behind this connection is gone (another one may be attached already). Status and schema
    // stay as they are.
    void detach(const PluginRpc& rpc);
    // Records a crash of the attached instance. Call it before detach().
    CrashPolicy::Verdict record_crash(const CrashReport& crash);
    void set_fingerprint(const sdk::Fingerprint& fingerprint);
    // Not usable for longer than a moment, or not at all.
    void set_unhealthy(const std::string& description);
    // No plugin serves this name any more; one may again.
    void set_undetected(const std::string& description);
    // No plugin will ever serve this name, or the host stops: calls fail at once with `error`.
    void give_up(Error error);

    // --- Driver
    const std::string& name() const override { return name_; }
    DriverStatus status() const override;
    std::unique_ptr<OpenCall> on_connected(std::function<void(uint64_t generation)> callback) override;
    void capabilities(Done<sdk::Capabilities> done) override;
    void decode_config(std::shared_ptr<const model::MapValue> config, Variables variables,
                       Done<std::string> done) override;
    void start_task(sdk::TaskConfig config, Done<sdk::StartedTask> done) override;
    void recover_task(sdk::TaskHandle handle, Done<void> done) override;
    void list_tasks(Done<std::vector<std::string>> done) override;
    void cancel_start(const std::string& task_id, int64_t timeout_ns, const std::string& signal) override;
    std::unique_ptr<OpenCall> wait_task(const std::string& task_id, Done<sdk::ExitResult> done) override;
    void stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal,
                   Done<void> done) override;
    void destroy_task(const std::string& task_id, Destroy how, Done<void> done) override;
    void signal_task(const std::string& task_id, const std::string& signal, Done<void> done) override;
    void task_disk_usage(const std::string& task_id, Done<sdk::TaskStorage> done) override;
    void prefetch_task(sdk::TaskConfig config, Done<void> done) override;
    void confine_task(const std::string& task_id, const std::string& shared_cpus, Done<void> done) override;
    void inspect_task(const std::string& task_id, Done<sdk::TaskStatus> done) override;
    std::unique_ptr<OpenCall> stream_stats(const std::string& task_id, int64_t interval_ns,
                                           std::function<void(sdk::TaskStats)> sample,
                                           Done<void> done) override;
    void create_network(const std::string& alloc_id, const std::string& hostname,
                        Done<sdk::CreatedNetwork> done) override;
    void destroy_network(const std::string& alloc_id, sdk::NetworkIsolation network,
                         Done<void> done) override;
    void exec_task(const std::string& task_id, std::vector<std::string> command, int64_t timeout_ns,
                   Done<sdk::ExecOutput> done) override;
    Result<std::unique_ptr<ports::ExecSession>> exec_streaming(const std::string& task_id,
                                                               const sdk::ExecRequest& request) override;

 private:
    // One usable instance and what was learned from it.
    struct Instance {
        std::shared_ptr<PluginRpc> rpc;
        ConfigSchema schema;
        sdk::Capabilities capabilities;
        uint64_t generation;
        std::function<void()> refresh;
    };
    using InstancePtr = std::shared_ptr<const Instance>;
    struct Waiter;
    struct Subscriber;
    class Subscription;

    // Calls `use` with the instance as soon as there is one: from the io_context when it is there, else when
    // it comes, or with an error after connect_wait_ns. Any: the last known instance is enough, also when it
    // is gone.
    enum class Need { Live, Any };
    void with_instance(Need need, std::function<void(Result<InstancePtr>)> use);
    // These apply the CrashPolicy.
    Status admit(std::string_view call, const std::string& task_id) const;
    Status admit_start(const sdk::TaskConfig& config);
    // The live instance, if it holds the task and the call is admitted.
    Result<InstancePtr> holding(std::string_view call, const std::string& task_id) const;
    // The same, if the driver has exec.
    Result<InstancePtr> exec_instance(std::string_view call, const std::string& task_id) const;
    void remember(const InstancePtr& instance, const std::string& task_id, std::string workload);
    void forget(const std::string& task_id);
    template <class T>
    void fail(const Done<T>& done, Error error);
    void update(const std::function<void(DriverStatus&)>& change);
    void report_failed_start(const Instance& instance, Error error, Done<sdk::StartedTask> done);

    const std::string name_;
    const HostLimits limits_;
    boost::asio::io_context& io_;
    const StatusListener listener_;
    const std::shared_ptr<RecoverQueue> recoveries_;

    mutable std::mutex mutex_;
    InstancePtr live_;  // null: none now
    InstancePtr last_;
    uint64_t generations_ = 0;
    CrashPolicy crashes_;
    CrashPolicy::Tasks tasks_;  // held by live_, or being started
    DriverStatus status_;
    bool attributes_outdated_ = false;  // they are those of an earlier instance
    std::optional<Error> gone_;
    std::vector<std::shared_ptr<Waiter>> waiters_;
    std::vector<std::shared_ptr<Subscriber>> subscribers_;
    std::vector<std::shared_ptr<boost::asio::steady_timer>> failed_starts_;  // each waits for a fingerprint
};

}  // namespace drover::agent
