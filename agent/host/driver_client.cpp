// SPDX-License-Identifier: Apache-2.0
// See the header.
#include "agent/host/driver_client.h"

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "base/clock.h"
#include "base/image_commands.h"
#include "base/log.h"
#include "base/strings.h"
#include "model/image_tasks.h"
#include "model/isolation.h"
#include "plugin-sdk/process/crash_format.h"
#include "plugin-sdk/values/enforceable.h"

namespace drover::agent {

// A call that waits for an instance; whoever takes it out of the list answers it.
struct DriverClient::Waiter {
    Waiter(boost::asio::io_context& io, Need need, std::function<void(Result<InstancePtr>)> use)
        : need(need), use(std::move(use)), timer(io) {}
    Need need;
    std::function<void(Result<InstancePtr>)> use;
    boost::asio::steady_timer timer;  // touched under the client's mutex only
};

struct DriverClient::Subscriber {
    std::function<void(uint64_t)> callback;
    std::atomic<bool> cancelled = false;
};

class DriverClient::Subscription : public OpenCall {
 public:
    Subscription(std::weak_ptr<DriverClient> client, std::shared_ptr<Subscriber> subscriber)
        : client_(std::move(client)), subscriber_(std::move(subscriber)) {}
    ~Subscription() override { Subscription::cancel(); }
    void cancel() override {
        if (subscriber_->cancelled.exchange(true)) return;
        if (auto client = client_.lock()) {
            std::lock_guard lock(client->mutex_);
            std::erase(client->subscribers_, subscriber_);
        }
    }

 private:
    std::weak_ptr<DriverClient> client_;
    std::shared_ptr<Subscriber> subscriber_;
};

namespace {

class NothingOpen : public OpenCall {
 public:
    void cancel() override {}
};

// Dispatched and periodic jobs count as their parent.
std::string workload_of(const sdk::TaskConfig& task) {
    return fmt::format("{:?}{:?}{:?}{:?}", task.namespace_name,
                       task.parent_job_id.empty() ? task.job_id : task.parent_job_id, task.task_group_name,
                       task.name);
}

}  // namespace

DriverClient::DriverClient(std::string name, const HostLimits& limits, boost::asio::io_context& io,
                           StatusListener listener)
    : name_(std::move(name)),
      limits_(limits),
      io_(io),
      listener_(std::move(listener)),
      recoveries_(std::make_shared<RecoverQueue>(name_, limits, io)) {
    status_.name = name_;
}

DriverClient::~DriverClient() = default;

// ---- for the supervisor ----

void DriverClient::attach(std::shared_ptr<PluginRpc> rpc, ConfigSchema schema, sdk::Capabilities capabilities,
                          std::string build, std::function<void()> refresh) {
    std::vector<std::shared_ptr<Waiter>> waiters;
    std::vector<std::shared_ptr<Subscriber>> subscribers;
    InstancePtr instance;
    {
        std::lock_guard lock(mutex_);
        gone_.reset();
        instance = std::make_shared<const Instance>(Instance{
            std::move(rpc), std::move(schema), std::move(capabilities), ++generations_, std::move(refresh)});
        live_ = last_ = instance;
        tasks_.clear();
        recoveries_->begin(instance->generation);
        status_.generation = instance->generation;
        if (status_.build != build) crashes_ = {};  // a new executable may have fixed them
        status_.build = std::move(build);
        status_.task_config_schema = instance->schema.serialized();
        attributes_outdated_ = true;
        waiters.swap(waiters_);
        for (auto& waiter : waiters) waiter->timer.cancel();
        subscribers = subscribers_;
    }
    for (auto& waiter : waiters) waiter->use(instance);
    for (auto& subscriber : subscribers) {
        if (!subscriber->cancelled) subscriber->callback(instance->generation);
    }
}

void DriverClient::detach(const PluginRpc& rpc) {
    {
        std::lock_guard lock(mutex_);
        if (!live_ || live_->rpc.get() != &rpc) return;
        live_ = nullptr;
        tasks_.clear();
        status_.generation = 0;
    }
    recoveries_->end();
}

CrashPolicy::Verdict DriverClient::record_crash(const CrashReport& crash) {
    std::lock_guard lock(mutex_);
    return crashes_.record(crash, tasks_, mono_now());
}

void DriverClient::update(const std::function<void(DriverStatus&)>& change) {
    DriverStatus now;
    {
        std::lock_guard lock(mutex_);
        DriverStatus before = status_;
        change(status_);
        if (status_ == before && status_.updated_at != 0) return;
        status_.updated_at = unix_now();
        now = status_;
    }
    if (now.detected && !now.healthy && now.generation != 0)
        log::warn("client", "driver is unhealthy", {{"driver", now.name}, {"reason", now.description}});
    listener_(now);
}

void DriverClient::set_fingerprint(const sdk::Fingerprint& fingerprint) {
    update([&](DriverStatus& status) {
        if (!fingerprint.error.empty()) {
            status.detected = status.healthy = false;
            status.description = "failed to fingerprint driver: " + fingerprint.error;
            return;
        }
        status.detected =
            fingerprint.health == sdk::Health::Unhealthy || fingerprint.health == sdk::Health::Healthy;
        status.healthy = fingerprint.health == sdk::Health::Healthy;
        status.description = fingerprint.description;
        if (std::exchange(attributes_outdated_, false)) status.attributes.clear();
        for (const auto& [key, value] : fingerprint.attributes) {
            const std::string text = value.text();
            if (text.empty())
                status.attributes.erase(key);  // a key that is only left out later stays, as in Nomad
            else
                status.attributes[key] = text;
        }
        // The agent sets this, so that servers send no prefetches to an older agent with a newer plugin.
        if (status.detected && last_ && !last_->capabilities.prefetch_keys.empty())
            status.attributes[model::prefetch_attribute(name_)] =
                join(last_->capabilities.prefetch_keys, ",");
        status.attributes.erase(model::isolation_attribute(name_));
        if (status.detected && last_ && last_->capabilities.isolation != Isolation::Privileged)
            status.attributes[model::isolation_attribute(name_)] =
                isolation_name(sdk::enforceable_isolation(last_->capabilities));
    });
    const std::lock_guard lock(mutex_);
    for (const auto& timer : std::exchange(failed_starts_, {})) timer->cancel();
}

void DriverClient::set_unhealthy(const std::string& description) {
    update([&](DriverStatus& status) {
        status.healthy = false;
        status.description = description;
    });
}

void DriverClient::set_undetected(const std::string& description) {
    update([&](DriverStatus& status) {
        status.detected = status.healthy = false;
        status.description = description;
        status.attributes.clear();
    });
}

void DriverClient::give_up(Error error) {
    std::vector<std::shared_ptr<Waiter>> waiters;
    {
        std::lock_guard lock(mutex_);
        gone_ = error;
        live_ = nullptr;
        tasks_.clear();
        status_.generation = 0;
        waiters.swap(waiters_);
        for (auto& waiter : waiters) waiter->timer.cancel();
    }
    recoveries_->end();
    for (auto& waiter : waiters) waiter->use(Error(error));
}

// ---- finding an instance ----

void DriverClient::with_instance(Need need, std::function<void(Result<InstancePtr>)> use) {
    std::lock_guard lock(mutex_);
    const InstancePtr& instance = need == Need::Any ? last_ : live_;
    if (instance || gone_) {
        run_on(io_, [use = std::move(use), instance, gone = gone_]() mutable {
            if (instance)
                use(std::move(instance));
            else
                use(std::move(*gone));
        });
        return;
    }
    auto waiter = std::make_shared<Waiter>(io_, need, std::move(use));
    waiters_.push_back(waiter);
    waiter->timer.expires_after(std::chrono::nanoseconds(limits_.connect_wait_ns));
    waiter->timer.async_wait([self = shared_from_this(), waiter](const boost::system::error_code& cancelled) {
        if (cancelled) return;
        std::string why;
        {
            std::lock_guard relock(self->mutex_);
            if (std::erase(self->waiters_, waiter) == 0) return;  // attach() or give_up() was faster
            why = self->status_.description;
        }
        why = why.substr(0, why.find(" (last output: "));  // it may contain another job's data
        waiter->use(make_error(Code::Unavailable, "driver \"{}\" is not available{}{}", self->name_,
                               why.empty() ? "" : ": ", why));
    });
}

Status DriverClient::admit(std::string_view call, const std::string& task_id) const {
    std::lock_guard lock(mutex_);
    return crashes_.admit(call, task_id);
}

Status DriverClient::admit_start(const sdk::TaskConfig& config) {
    std::lock_guard lock(mutex_);
    return crashes_.admit_start(workload_of(config), mono_now());
}

Result<DriverClient::InstancePtr> DriverClient::holding(std::string_view call,
                                                        const std::string& task_id) const {
    std::lock_guard lock(mutex_);
    if (!live_) return make_error(Code::Unavailable, "the plugin of driver \"{}\" is not running", name_);
    if (tasks_.count(task_id) == 0 && task_id != kImageCommandsId) {
        return make_error(Code::Unavailable,
                          "this instance of driver \"{}\" does not hold task {}: it must be recovered first",
                          name_, task_id);
    }
    DROVER_CHECK(crashes_.admit(call, task_id));
    return live_;
}

Result<DriverClient::InstancePtr> DriverClient::exec_instance(std::string_view call,
                                                              const std::string& task_id) const {
    DROVER_TRY(auto instance, holding(call, task_id));
    if (!instance->capabilities.exec) {
        return make_error(Code::Unimplemented, "driver \"{}\" does not support exec", name_);
    }
    return instance;
}

void DriverClient::remember(const InstancePtr& instance, const std::string& task_id, std::string workload) {
    std::lock_guard lock(mutex_);
    if (live_ == instance) tasks_.emplace(task_id, std::move(workload));
}

void DriverClient::forget(const std::string& task_id) {
    {
        std::lock_guard lock(mutex_);
        tasks_.erase(task_id);
    }
    recoveries_->forget(task_id);
}

template <class T>
void DriverClient::fail(const Done<T>& done, Error error) {
    run_on(io_, [done, error = std::move(error)]() mutable { done(Result<T>(std::move(error))); });
}

// ---- Driver ----

DriverStatus DriverClient::status() const {
    std::lock_guard lock(mutex_);
    return status_;
}

std::unique_ptr<OpenCall> DriverClient::on_connected(std::function<void(uint64_t)> callback) {
    auto subscriber = std::make_shared<Subscriber>();
    subscriber->callback = std::move(callback);
    std::lock_guard lock(mutex_);
    subscribers_.push_back(subscriber);
    if (live_) {
        run_on(io_, [subscriber, generation = live_->generation] {
            if (!subscriber->cancelled) subscriber->callback(generation);
        });
    }
    return std::make_unique<Subscription>(weak_from_this(), std::move(subscriber));
}

void DriverClient::capabilities(Done<sdk::Capabilities> done) {
    with_instance(Need::Any, [done](Result<InstancePtr> instance) {
        if (!instance) return done(std::move(instance).error());
        done((*instance)->capabilities);
    });
}

void DriverClient::decode_config(std::shared_ptr<const model::MapValue> config, Variables variables,
                                 Done<std::string> done) {
    with_instance(Need::Any, [config = std::move(config), variables = std::move(variables),
                              done](Result<InstancePtr> instance) {
        if (!instance) return done(std::move(instance).error());
        done((*instance)->schema.to_msgpack(*config, variables));
    });
}

void DriverClient::start_task(sdk::TaskConfig config, Done<sdk::StartedTask> done) {
    with_instance(Need::Live, [self = shared_from_this(), config = std::move(config),
                               done](Result<InstancePtr> instance) {
        if (!instance) return done(std::move(instance).error());
        if (Status admitted = self->admit_start(config); !admitted) return done(std::move(admitted).error());
        // already now: the start may take long, and can be stopped
        self->remember(*instance, config.id, workload_of(config));
        (*instance)->rpc->start_task(config,
                                     [self, instance = *instance, done](Result<sdk::StartedTask> task) {
                                         if (task || plugin_lost(task.error())) return done(std::move(task));
                                         self->report_failed_start(*instance, std::move(task).error(), done);
                                     });
    });
}

// A driver's errors do not tell a broken node from a bad job, but its fingerprint does. Until the next
// periodic one, a broken node would fail a whole queue.
void DriverClient::report_failed_start(const Instance& instance, Error error, Done<sdk::StartedTask> done) {
    std::unique_lock lock(mutex_);
    const bool asks = status_.healthy && failed_starts_.empty();
    const auto timer = std::make_shared<boost::asio::steady_timer>(
        io_, std::chrono::nanoseconds(status_.healthy ? limits_.fresh_fingerprint_ns : 0));
    failed_starts_.push_back(timer);
    timer->async_wait([self = shared_from_this(), timer, error = std::move(error),
                       done = std::move(done)](const boost::system::error_code&) mutable {
        std::unique_lock relock(self->mutex_);
        std::erase(self->failed_starts_, timer);
        const bool is_unhealthy = !self->status_.healthy && self->status_.updated_at != 0;
        relock.unlock();
        done(is_unhealthy ? std::move(error).with_detail(UnhealthyDriver{}) : std::move(error));
    });
    lock.unlock();
    if (asks) instance.refresh();
}

void DriverClient::prefetch_task(sdk::TaskConfig config, Done<void> done) {
    with_instance(Need::Live, [self = shared_from_this(), config = std::move(config),
                               done](Result<InstancePtr> instance) {
        if (!instance) return done(std::move(instance).error());
        if (Status admitted = self->admit("PrefetchTask", config.id); !admitted)
            return done(std::move(admitted));
        (*instance)->rpc->prefetch_task(config, done);
    });
}

void DriverClient::recover_task(sdk::TaskHandle handle, Done<void> done) {
    with_instance(Need::Live, [self = shared_from_this(), handle = std::move(handle),
                               done](Result<InstancePtr> instance) {
        if (!instance) return done(std::move(instance).error());
        const uint64_t generation = (*instance)->generation;
        const std::string id = handle.config.id;
        // Recovering a task resumes its monitoring. The task runner limits crashes in RecoverTask itself.
        if (Status admitted = self->admit(sdk::crash_format::kMonitoring, id); !admitted)
            return done(std::move(admitted).error());
        auto send = [self, instance = *instance, handle](Done<void> answered) {
            instance->rpc->recover_task(
                handle, [self, instance, id = handle.config.id, workload = workload_of(handle.config),
                         answered](Status recovered) {
                    if (recovered) self->remember(instance, id, workload);
                    answered(std::move(recovered));
                });
        };
        self->recoveries_->offer(generation, id, std::move(send), done);
    });
}

void DriverClient::list_tasks(Done<std::vector<std::string>> done) {
    with_instance(Need::Live, [done](Result<InstancePtr> instance) {
        if (!instance) return done(std::move(instance).error());
        (*instance)->rpc->list_tasks(done);
    });
}

void DriverClient::cancel_start(const std::string& task_id, int64_t timeout_ns, const std::string& signal) {
    std::unique_lock lock(mutex_);
    const InstancePtr instance = live_;
    lock.unlock();
    if (instance && admit("StopTask", task_id))
        instance->rpc->stop_task(task_id, timeout_ns, signal, [](const Status&) {});
}

std::unique_ptr<OpenCall> DriverClient::wait_task(const std::string& task_id, Done<sdk::ExitResult> done) {
    auto instance = holding("WaitTask", task_id);
    if (!instance) {
        fail(done, std::move(instance).error());
        return std::make_unique<NothingOpen>();
    }
    return (*instance)->rpc->wait_task(task_id, std::move(done));
}

void DriverClient::stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal,
                             Done<void> done) {
    auto instance = holding("StopTask", task_id);
    if (!instance) return fail(done, std::move(instance).error());
    (*instance)->rpc->stop_task(task_id, timeout_ns, signal, std::move(done));
}

void DriverClient::destroy_task(const std::string& task_id, Destroy how, Done<void> done) {
    InstancePtr instance;
    {
        std::lock_guard lock(mutex_);
        instance = live_;
    }
    if (!instance)
        return fail(done, make_error(Code::Unavailable, "the plugin of driver \"{}\" is not running", name_));
    if (Status admitted = admit("DestroyTask", task_id); !admitted) {
        forget(task_id);
        return fail(done, std::move(admitted).error());
    }
    instance->rpc->destroy_task(task_id, how == Destroy::Force,
                                [self = shared_from_this(), task_id, done](Status destroyed) {
                                    if (destroyed || destroyed.error().code() == Code::NotFound)
                                        self->forget(task_id);
                                    done(std::move(destroyed));
                                });
}

void DriverClient::signal_task(const std::string& task_id, const std::string& signal, Done<void> done) {
    auto instance = holding("SignalTask", task_id);
    if (!instance) return fail(done, std::move(instance).error());
    if (!(*instance)->capabilities.send_signals)
        return fail(done, make_error(Code::Unimplemented, "driver \"{}\" does not support signals", name_));
    (*instance)->rpc->signal_task(task_id, signal, std::move(done));
}

void DriverClient::confine_task(const std::string& task_id, const std::string& shared_cpus, Done<void> done) {
    auto instance = holding("ConfineTask", task_id);
    if (!instance) return fail(done, std::move(instance).error());
    (*instance)->rpc->confine_task(task_id, shared_cpus, std::move(done));
}

void DriverClient::task_disk_usage(const std::string& task_id, Done<sdk::TaskStorage> done) {
    auto instance = holding("TaskDiskUsage", task_id);
    if (!instance) return fail(done, std::move(instance).error());
    (*instance)->rpc->task_disk_usage(task_id, std::move(done));
}

void DriverClient::inspect_task(const std::string& task_id, Done<sdk::TaskStatus> done) {
    auto instance = holding("InspectTask", task_id);
    if (!instance) return fail(done, std::move(instance).error());
    (*instance)->rpc->inspect_task(task_id, std::move(done));
}

std::unique_ptr<OpenCall> DriverClient::stream_stats(const std::string& task_id, int64_t interval_ns,
                                                     std::function<void(sdk::TaskStats)> sample,
                                                     Done<void> done) {
    auto instance = holding("TaskStats", task_id);
    if (!instance) {
        fail(done, std::move(instance).error());
        return std::make_unique<NothingOpen>();
    }
    return (*instance)->rpc->task_stats(task_id, interval_ns, std::move(sample), std::move(done));
}

void DriverClient::create_network(const std::string& alloc_id, const std::string& hostname,
                                  Done<sdk::CreatedNetwork> done) {
    with_instance(Need::Live,
                  [self = shared_from_this(), alloc_id, hostname, done](Result<InstancePtr> instance) {
                      if (!instance) return done(std::move(instance).error());
                      if (Status admitted = self->admit("CreateNetwork", alloc_id); !admitted)
                          return done(std::move(admitted).error());
                      (*instance)->rpc->create_network(alloc_id, hostname, done);
                  });
}

void DriverClient::destroy_network(const std::string& alloc_id, sdk::NetworkIsolation network,
                                   Done<void> done) {
    with_instance(Need::Live, [self = shared_from_this(), alloc_id, network = std::move(network),
                               done](Result<InstancePtr> instance) {
        if (!instance) return done(std::move(instance).error());
        if (Status admitted = self->admit("DestroyNetwork", alloc_id); !admitted)
            return done(std::move(admitted).error());
        (*instance)->rpc->destroy_network(alloc_id, network, done);
    });
}

void DriverClient::exec_task(const std::string& task_id, std::vector<std::string> command, int64_t timeout_ns,
                             Done<sdk::ExecOutput> done) {
    auto instance = exec_instance("ExecTask", task_id);
    if (!instance) return fail(done, std::move(instance).error());
    (*instance)->rpc->exec_task(task_id, command, timeout_ns, std::move(done));
}

Result<std::unique_ptr<ports::ExecSession>> DriverClient::exec_streaming(const std::string& task_id,
                                                                         const sdk::ExecRequest& request) {
    DROVER_TRY(const auto instance, exec_instance("ExecTaskStreaming", task_id));
    return instance->rpc->exec_streaming(task_id, request);
}

}  // namespace drover::agent
