// SPDX-License-Identifier: Apache-2.0
// PluginHost: the list of plugins and drivers, who owns which driver's name, and the subscriptions. The work
// is in PluginSupervisor (a plugin's life) and DriverClient (a driver's calls).
#include "agent/host/plugin_host.h"

#include <unistd.h>

#include <future>
#include <map>
#include <mutex>
#include <set>

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>

#include "agent/common/strand.h"
#include "agent/host/discover.h"
#include "agent/host/install_trial.h"
#include "agent/host/plugin_claims.h"
#include "agent/host/plugin_setup.h"
#include "agent/host/plugin_status.h"
#include "agent/host/plugin_supervisor.h"
#include "agent/host/subscribers.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "cgroup/cgroup.h"
#include "proto/model/model.pb.h"

namespace drover::agent {

class PluginHost::Impl : public SupervisorHost, public std::enable_shared_from_this<PluginHost::Impl> {
 public:
    Impl(PluginHostOptions options, boost::asio::io_context& io)
        : options_(std::move(options)), io_(io), notify_(boost::asio::make_strand(io)) {}

    Status start() {
        if (options_.bundled_plugin_dir.empty())
            options_.bundled_plugin_dir = bundled_plugin_dir_of_this_binary();
        DROVER_CHECK(make_dirs(plugins_dir(), 0700));
        if (const auto undone = roll_back_interrupted_install(options_.plugin_dir); !undone)
            log::error(kDriverLog, "cannot undo a plugin installation",
                       {{"error", undone.error().message()}});
        std::vector<std::shared_ptr<PluginSupervisor>> made;
        std::set<std::string> keys;
        for (auto& spec : wanted()) {
            keys.insert(spec.key);
            made.push_back(std::make_shared<PluginSupervisor>(std::move(spec), options_.limits, io_, *this));
        }
        DROVER_TRY(const auto left, list_dir(plugins_dir()));
        for (const auto& name : left) {  // of plugins that are no longer there: what still runs is ended
            if (keys.count(name) != 0) continue;
            made.push_back(std::make_shared<PluginSupervisor>(absent_plugin_spec(options_, name),
                                                              options_.limits, io_, *this));
        }
        {
            std::lock_guard lock(mutex_);
            supervisors_ = made;
            for (const auto& supervisor : made) unsettled_.insert(supervisor.get());
        }
        if (made.empty()) settle();
        for (const auto& supervisor : made) supervisor->start();
        return {};
    }

    void stop(StopKind kind) {
        std::vector<std::shared_ptr<DriverClient>> clients;
        std::vector<std::shared_ptr<PluginSupervisor>> supervisors;
        {
            std::lock_guard lock(mutex_);
            if (std::exchange(stopped_, true)) return;
            supervisors = supervisors_;
            for (auto& [name, client] : drivers_) clients.push_back(client);
        }
        for (auto& client : clients) client->give_up(Error(Code::Unavailable, "the agent is stopping"));
        auto left = std::make_shared<std::atomic<size_t>>(supervisors.size());
        auto all_stopped = std::make_shared<std::promise<void>>();
        auto future = all_stopped->get_future();
        if (supervisors.empty()) all_stopped->set_value();
        for (auto& supervisor : supervisors) {
            supervisor->stop(kind, [left, all_stopped] {
                if (left->fetch_sub(1) == 1) all_stopped->set_value();
            });
        }
        // Every step of a supervisor's stop has a deadline of its own; this one is for an io_context nobody
        // runs.
        const auto limit =
            std::chrono::nanoseconds(3 * options_.limits.shutdown_ns + 2 * options_.limits.kill_ns);
        if (future.wait_for(limit) != std::future_status::ready) {
            log::error(kDriverLog, "plugins did not stop in time");
            return;
        }
        for (auto& supervisor : supervisors) supervisor->wait_idle();
        if (kind != StopKind::Orderly) remove_leftovers();
    }

    Result<std::shared_ptr<Driver>> driver(const std::string& name) {
        std::lock_guard lock(mutex_);
        auto it = drivers_.find(name);
        if (it != drivers_.end() && (driver_claims_.has(name) || !settled_))
            return std::shared_ptr<Driver>(it->second);
        if (settled_ && !expected(name)) return unknown_driver(name);
        return std::shared_ptr<Driver>(client(name));
    }

    void reload(std::string plugin_dir, std::vector<PluginBlock> blocks) {
        std::lock_guard reloading(reload_mutex_);
        options_.plugin_dir = std::move(plugin_dir);
        options_.blocks = std::move(blocks);
        std::map<std::string, PluginSupervisor::Spec> specs;
        for (auto& spec : wanted()) specs[spec.key] = std::move(spec);
        std::vector<std::shared_ptr<PluginSupervisor>> added, kept;
        {
            std::lock_guard lock(mutex_);
            if (stopped_) return;
            kept = supervisors_;
            std::set<std::string> known;
            for (const auto& supervisor : kept) known.insert(supervisor->key());
            for (auto& [key, spec] : specs) {
                if (known.count(key) != 0) continue;
                added.push_back(
                    std::make_shared<PluginSupervisor>(std::move(spec), options_.limits, io_, *this));
            }
            supervisors_.insert(supervisors_.end(), added.begin(), added.end());
        }
        // What goes makes room first: of two that provide one driver the other one may have its turn now.
        for (const auto& supervisor : kept) {
            if (specs.count(supervisor->key()) == 0 && !supervisor->status().file.empty()) {
                release(*supervisor, "its plugin is no longer installed or configured");
                supervisor->replace(absent_plugin_spec(options_, supervisor->key()), nullptr);
            }
        }
        for (const auto& supervisor : kept) {
            const auto spec = specs.find(supervisor->key());
            if (spec != specs.end()) supervisor->refresh(std::move(spec->second));
        }
        for (const auto& supervisor : added) supervisor->start();
    }

    void restart(const std::string& name, Done<void> done) {
        std::vector<std::shared_ptr<PluginSupervisor>> meant;
        std::vector<std::string> known;
        {
            std::lock_guard lock(mutex_);
            for (const auto& supervisor : supervisors_) {
                const auto status = supervisor->status();
                if (status.file.empty()) continue;
                known.push_back(status.name);
                if (status.name == name || supervisor->key() == name || supervisor->log_name() == name)
                    meant.push_back(supervisor);
            }
        }
        // Several of one name: the one that is in use, else the first.
        const auto used = std::find_if(meant.begin(), meant.end(), [](const auto& supervisor) {
            return supervisor->status().state != PluginState::Failed;
        });
        if (meant.empty()) {
            auto error = make_error(Code::NotFound, "unknown plugin \"{}\" (this node has: {})", name,
                                    known.empty() ? "none" : join(known, ", "));
            return run_on(io_, [done = std::move(done), error] { done(error); });
        }
        (used == meant.end() ? meant.front() : *used)->restart(std::move(done));
    }

    Result<InstallOutcome> install(const PluginDirectory& directory, const InstallRequest& request,
                                   std::vector<PluginBlock> blocks, const std::atomic<bool>& cancelled) {
        std::unique_lock reloading(reload_mutex_);
        auto options = options_;
        reloading.unlock();
        options.plugin_dir = directory.path();
        options.blocks = std::move(blocks);
        DROVER_TRY(auto outcome, plan_install(directory, request, options, plugins()));
        const auto& pin = outcome.pin;
        const auto key = plugin_key(pin.file.substr(pin.file.rfind('/') + 1));
        const auto spec =
            plugin_spec(options, {pin.file, key, false, find_plugin_block(options.blocks, key)});
        std::unique_lock lock(mutex_);
        auto found = std::ranges::find(supervisors_, key, &PluginSupervisor::key);
        if (found == supervisors_.end()) {
            found =
                supervisors_.insert(found, std::make_shared<PluginSupervisor>(
                                               absent_plugin_spec(options, key), options.limits, io_, *this));
            (*found)->start();
        }
        auto& supervisor = **found;
        auto* driver = pin.type == "driver" ? client(pin.name).get() : nullptr;
        lock.unlock();
        DROVER_CHECK(
            run_install_trial({directory, directory.staged(request.file_name), supervisor, spec, driver,
                               options.limits.connect_wait_ns, options.limits.verdict_ns, cancelled},
                              outcome));
        return outcome;
    }

    void apply_versions(model::Node& node) const {
        std::lock_guard lock(mutex_);
        apply_plugin_versions(versions_, node);
    }

    std::vector<PluginStatus> plugins() const {
        std::lock_guard lock(mutex_);
        std::vector<PluginStatus> out;
        for (const auto& supervisor : supervisors_) {
            auto status = supervisor->status();
            if (!status.file.empty()) out.push_back(std::move(status));
        }
        return out;
    }

    std::vector<DriverStatus> drivers() const {
        std::lock_guard lock(mutex_);
        std::vector<DriverStatus> out;
        for (const auto& [name, client] : drivers_) {
            if (driver_claims_.has(name)) out.push_back(client->status());
        }
        return out;
    }

    std::string plugin_status_json() const { return to_json(plugins(), drivers(), options_); }

    std::unique_ptr<OpenCall> on_driver_change(std::function<void(const DriverStatus&)> callback) {
        auto entry = driver_news_->add(std::move(callback));
        run_on(notify_, [known = drivers(), entry] {
            for (const auto& status : known) {
                if (!entry->cancelled && status.updated_at != 0) entry->callback(status);
            }
        });
        return std::make_unique<Subscribers<DriverStatus>::Handle>(std::move(entry));
    }

    std::vector<std::shared_ptr<DeviceSource>> devices() const {
        std::lock_guard lock(mutex_);
        std::vector<std::shared_ptr<DeviceSource>> out;
        for (const auto& [name, client] : devices_) out.push_back(client);
        return out;
    }

    std::unique_ptr<OpenCall> on_device_change(std::function<void()> callback) {
        auto entry = device_news_->add([callback = std::move(callback)](int) { callback(); });
        run_on(notify_, [entry] {
            if (!entry->cancelled) entry->callback(0);
        });
        return std::make_unique<Subscribers<int>::Handle>(std::move(entry));
    }

    std::unique_ptr<OpenCall> on_task_event(std::function<void(const sdk::TaskEvent&)> callback) {
        return std::make_unique<Subscribers<sdk::TaskEvent>::Handle>(event_news_->add(std::move(callback)));
    }

    void when_settled(int64_t wait_ns, std::function<void()> callback) {
        auto once = std::make_shared<std::once_flag>();
        auto call = [once, callback = std::move(callback)] { std::call_once(*once, callback); };
        auto timer = std::make_shared<boost::asio::steady_timer>(io_, std::chrono::nanoseconds(wait_ns));
        {
            std::lock_guard lock(mutex_);
            if (settled_) return run_on(io_, call);
            settle_waiters_.push_back([call, timer] {
                timer->cancel();
                call();
            });
        }
        timer->async_wait([call, timer](const boost::system::error_code& cancelled) {
            if (!cancelled) call();
        });
    }

    // ---- SupervisorHost ----

    Result<std::shared_ptr<DriverClient>> claim_driver(PluginSupervisor& claimant, const std::string& name,
                                                       const std::string& version) override {
        DROVER_CHECK(check_driver_enabled(options_, name));
        std::lock_guard lock(mutex_);
        DROVER_CHECK(driver_claims_.claim(claimant, name, version));
        // An upgrade may have given it another name, or made a driver of a device plugin.
        release_names(claimant, name, "", fmt::format("its plugin now provides driver \"{}\"", name));
        return std::shared_ptr<DriverClient>(client(name));
    }

    Result<std::shared_ptr<DeviceClient>> claim_devices(PluginSupervisor& claimant, const std::string& name,
                                                        const std::string& version) override {
        std::lock_guard lock(mutex_);
        DROVER_CHECK(device_claims_.claim(claimant, name, version));
        release_names(claimant, "", name, fmt::format("its plugin is now the device plugin \"{}\"", name));
        auto& slot = devices_[name];
        if (!slot) {
            const auto inventory = join_path(options_.state_dir, "devices-" + hash_text(name));
            slot = std::make_shared<DeviceClient>(
                name, inventory, io_,
                [weak = weak_from_this()] {
                    if (auto self = weak.lock())
                        run_on(self->notify_, [news = self->device_news_] { news->tell(0); });
                },
                options_.limits.device_stats_age_ns);
        }
        return slot;
    }

    void release(PluginSupervisor& owner, const std::string& reason) override {
        std::lock_guard lock(mutex_);
        release_names(owner, "", "", reason);
    }

    std::optional<PluginStatus> rival_of_bundled(const std::string& driver) const override {
        std::lock_guard lock(mutex_);
        for (const auto& supervisor : supervisors_) {
            auto status = supervisor->status();
            if (status.bundled || status.file.empty()) continue;
            const bool given_up = status.state == PluginState::Failed || status.state == PluginState::Stopped;
            if (status.type == "driver" && status.name == driver && !given_up) return status;
        }
        return std::nullopt;
    }

    void task_event(const sdk::TaskEvent& event) override {
        run_on(notify_, [news = event_news_, event] { news->tell(event); });
    }

    void settled(PluginSupervisor& supervisor) override {
        std::lock_guard lock(mutex_);
        unsettled_.erase(&supervisor);
        if (unsettled_.empty()) settle();
    }

 private:
    std::string plugins_dir() const { return options_.state_dir + "/plugins"; }

    // What is to run by the directories and the configuration as they are now.
    std::vector<PluginSupervisor::Spec> wanted() const {
        const auto found =
            discover_plugins(options_.bundled_plugin_dir, options_.plugin_dir, options_.blocks);
        for (const auto& warning : found.warnings) log::warn(kDriverLog, warning);
        std::vector<PluginSupervisor::Spec> specs;
        for (const auto& plugin : found.plugins) specs.push_back(plugin_spec(options_, plugin));
        return specs;
    }

    // Under mutex_: what `owner` provided, but for these names, has no plugin any more.
    void release_names(const PluginSupervisor& owner, const std::string& kept_driver,
                       const std::string& kept_devices, const std::string& reason) {
        driver_claims_.release(owner, kept_driver, [&](const std::string& name) {
            if (const auto it = drivers_.find(name); it != drivers_.end()) it->second->set_undetected(reason);
        });
        device_claims_.release(owner, kept_devices, [&](const std::string& name) {
            if (const auto it = devices_.find(name); it != devices_.end()) it->second->set_groups({});
        });
        const PluginVersions now{{"driver", driver_claims_.versions()},
                                 {"device", device_claims_.versions()}};
        if (std::exchange(versions_, now) != now) run_on(notify_, [news = device_news_] { news->tell(0); });
    }

    // Under mutex_: the driver's client, made when missing.
    std::shared_ptr<GuardedDriver> client(const std::string& name) {
        auto& slot = drivers_[name];
        if (!slot) {
            slot = std::make_shared<GuardedDriver>(
                name, options_.limits, io_, [weak = weak_from_this()](const DriverStatus& status) {
                    auto self = weak.lock();
                    if (!self) return;
                    run_on(self->notify_, [news = self->driver_news_, status] { news->tell(status); });
                });
        }
        return slot;
    }

    // Under mutex_: whether a plugin that is not given up looks as if it were this driver's.
    bool expected(const std::string& name) const {
        return std::any_of(supervisors_.begin(), supervisors_.end(), [&](const auto& s) {
            const auto status = s->status();
            return status.state != PluginState::Failed && status.state != PluginState::Stopped &&
                   status.type != "device" && !status.file.empty() &&
                   (s->log_name() == name || status.name == name);
        });
    }

    Error unknown_driver(const std::string& name) const {
        const auto names = driver_claims_.names();
        std::string why;
        for (const auto& supervisor : supervisors_) {
            const auto status = supervisor->status();
            if (!status.file.empty() && (supervisor->log_name() == name || status.name == name))
                why = fmt::format("; {}: {}", status.file, status.reason);
        }
        return make_error(Code::NotFound, "unknown driver \"{}\" (this node has: {}){}", name,
                          names.empty() ? "none" : join(names, ", "), why);
    }

    // Under mutex_: every plugin is up or has failed once.
    void settle() {
        settled_ = true;
        for (auto& waiter : settle_waiters_) run_on(io_, std::move(waiter));
        settle_waiters_.clear();
        for (auto& [name, waiting] : drivers_) {
            if (!driver_claims_.has(name) && !expected(name)) {
                run_on(io_, [waiting = waiting, error = unknown_driver(name)] { waiting->give_up(error); });
            }
        }
    }

    void remove_leftovers() {
        (void)::rmdir(plugins_dir().c_str());
        if (options_.cgroup_parent.empty()) return;
        auto group = cgroup::Cgroup::open(join_path(options_.cgroup_parent, "plugins"));
        if (group && group->exists()) (void)group->remove(kSecond);
    }

    PluginHostOptions options_;
    boost::asio::io_context& io_;
    Strand notify_;
    const std::shared_ptr<Subscribers<DriverStatus>> driver_news_ =
        std::make_shared<Subscribers<DriverStatus>>();
    const std::shared_ptr<Subscribers<int>> device_news_ = std::make_shared<Subscribers<int>>();
    const std::shared_ptr<Subscribers<sdk::TaskEvent>> event_news_ =
        std::make_shared<Subscribers<sdk::TaskEvent>>();
    std::mutex reload_mutex_;  // one reload() at a time

    // Asked from every thread; held for map operations only, never while a callback runs.
    mutable std::mutex mutex_;
    std::vector<std::shared_ptr<PluginSupervisor>> supervisors_;  // one per key, for the host's whole life
    std::map<std::string, std::shared_ptr<GuardedDriver>> drivers_;
    std::map<std::string, std::shared_ptr<DeviceClient>> devices_;
    PluginClaims driver_claims_{"driver"};
    PluginClaims device_claims_{"device plugin"};
    PluginVersions versions_;  // of the claims
    std::set<PluginSupervisor*> unsettled_;
    bool settled_ = false;
    bool stopped_ = false;
    std::vector<std::function<void()>> settle_waiters_;
};

Result<std::unique_ptr<PluginHost>> PluginHost::start(PluginHostOptions options,
                                                      boost::asio::io_context& io) {
    auto impl = std::make_shared<Impl>(std::move(options), io);
    DROVER_CHECK(impl->start());
    return std::unique_ptr<PluginHost>(new PluginHost(std::move(impl)));
}

PluginHost::PluginHost(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}
PluginHost::~PluginHost() {
    impl_->stop(StopKind::Orderly);
}

void PluginHost::stop(StopKind kind) {
    impl_->stop(kind);
}
Result<std::shared_ptr<Driver>> PluginHost::driver(const std::string& name) {
    return impl_->driver(name);
}
std::vector<PluginStatus> PluginHost::plugins() const {
    return impl_->plugins();
}
std::vector<DriverStatus> PluginHost::drivers() const {
    return impl_->drivers();
}
std::string PluginHost::plugin_status_json() const {
    return impl_->plugin_status_json();
}
void PluginHost::reload(std::string plugin_dir, std::vector<PluginBlock> blocks) {
    impl_->reload(std::move(plugin_dir), std::move(blocks));
}
void PluginHost::restart(const std::string& name, Done<void> done) {
    impl_->restart(name, std::move(done));
}
Result<InstallOutcome> PluginHost::install(const PluginDirectory& directory, const InstallRequest& request,
                                           std::vector<PluginBlock> blocks,
                                           const std::atomic<bool>& cancelled) {
    return impl_->install(directory, request, std::move(blocks), cancelled);
}
void PluginHost::apply_versions(model::Node& node) const {
    impl_->apply_versions(node);
}
std::unique_ptr<OpenCall> PluginHost::on_driver_change(std::function<void(const DriverStatus&)> callback) {
    return impl_->on_driver_change(std::move(callback));
}
std::vector<std::shared_ptr<DeviceSource>> PluginHost::devices() const {
    return impl_->devices();
}
std::unique_ptr<OpenCall> PluginHost::on_device_change(std::function<void()> callback) {
    return impl_->on_device_change(std::move(callback));
}
std::unique_ptr<OpenCall> PluginHost::on_task_event(std::function<void(const sdk::TaskEvent&)> callback) {
    return impl_->on_task_event(std::move(callback));
}
void PluginHost::when_settled(int64_t wait_ns, std::function<void()> callback) {
    impl_->when_settled(wait_ns, std::move(callback));
}

}  // namespace drover::agent
