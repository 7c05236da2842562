// SPDX-License-Identifier: Apache-2.0
// Creates an allocation's network before its first task starts, and removes it after the last one exits. The
// agent creates the namespace, unless a task driver must do so itself.
#include <set>
#include <utility>

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>

#include "agent/alloc/hooks/factories.h"
#include "agent/common/failpoint.h"
#include "agent/common/strand.h"
#include "agent/network/alloc_network.h"
#include "agent/task/env.h"
#include "base/clock.h"
#include "base/contain.h"
#include "base/log.h"
#include "model/status.h"
#include "model/validate.h"

namespace drover::agent {
namespace {

constexpr int64_t kCreateRetryNs = kSecond;
constexpr int kCreateAttemptsMax = 5;  // limit on CreateNetwork calls if the driver plugin keeps dying

const model::TaskGroup& group_of(const model::Allocation& alloc) {
    return *model::find_group(alloc.job(), alloc.task_group());
}

// Returns a copy of the allocation with the network's hostname and CNI arguments interpolated, using the
// first task's environment. As in Nomad, NOMAD_ALLOC_DIR is the allocation's top directory here.
Result<std::shared_ptr<const model::Allocation>> interpolate_network(const model::Allocation& alloc,
                                                                     const model::Node& node,
                                                                     const NetworkDeps& deps) {
    auto out = std::make_shared<model::Allocation>(alloc);
    for (auto& group : *out->mutable_job()->mutable_task_groups()) {
        if (group.name() != alloc.task_group()) continue;
        const TaskEnv env = build_env({.alloc = alloc,
                                       .group = group,
                                       .task = group.tasks(0),
                                       .node = node,
                                       .region = deps.region,
                                       .alloc_dir = deps.alloc_root + "/" + alloc.id(),
                                       .task_dir = {},
                                       .secrets_dir = {},
                                       .parent_cgroup = {},
                                       .host_env = {}});
        auto& network = *group.mutable_networks(0);
        const std::string written = network.hostname();
        network.set_hostname(interpolate(written, env));
        if (!written.empty() && !model::is_hostname(network.hostname()))
            return make_error(Code::InvalidArgument,
                              "network.hostname: expected a DNS name, found {:?} (from {:?})",
                              network.hostname(), written);
        for (auto& [name, value] : *network.mutable_cni()->mutable_args()) {
            const std::string filled = interpolate(value, env);
            if (filled.find(';') != std::string::npos)
                return make_error(Code::InvalidArgument,
                                  "network.cni.args: {:?} may not contain ';', found {:?}", name, filled);
            value = filled;
        }
    }
    return std::shared_ptr<const model::Allocation>(std::move(out));
}

class NetworkHook final : public LifecycleHook, public std::enable_shared_from_this<NetworkHook> {
 public:
    NetworkHook(AllocControl& control, const NetworkDeps& deps)
        : control_(control), deps_(deps), id_(control.alloc()->id()), retry_timer_(control.strand()) {}

    void prestart(Done done) override;
    void check(Done done) override;
    void stop(Done done) override;

 private:
    void make(Done done);
    void remove(Done done) { remove_alloc_network(deps_.networks, deps_.driver, id_, std::move(done)); }
    void check_drivers(std::function<void(Result<std::string> creator)> then);
    void intend(std::shared_ptr<const model::Allocation> alloc, const std::string& creator, Done done);
    void create(const std::string& creator, const std::string& hostname, int attempt, Done done);
    void set_up(std::optional<sdk::NetworkIsolation> made, Done done);
    template <class F>
    auto on_strand(F&& f) {
        return callback_on(control_.strand(), weak_from_this(), std::forward<F>(f));
    }

    AllocControl& control_;
    const NetworkDeps& deps_;
    const std::string id_;
    boost::asio::steady_timer retry_timer_;
};

void NetworkHook::prestart(Done done) {
    auto found = on_strand([done](NetworkHook& self, std::optional<AllocNetwork> network, bool known) {
        if (network) {
            self.control_.use_network(*network);
            return done({});
        }
        if (!known) return self.make(done);
        // The network is incomplete, predates a reboot, or was removed by the driver's daemon.
        log::info(kAllocLog, "the allocation's network is gone; recreating it", {{"alloc_id", self.id_}});
        self.remove(self.on_strand([done](NetworkHook& again, Status removed) {
            if (!removed) return done(std::move(removed));
            again.make(done);
        }));
    });
    // Look the network up on the general thread pool. The CNI threads may be busy with other allocations, for
    // up to 30 seconds per call.
    run_on(deps_.pool, [networks = &deps_.networks, id = id_, found]() mutable {
        auto network = networks->find(id);
        const bool known = networks->known(id);
        found(std::move(network), known);
    });
}

void NetworkHook::check(Done done) {
    run_on(deps_.pool, [networks = &deps_.networks, id = id_, done = std::move(done)] {
        if (networks->find(id)) return done({});
        done(make_error(Code::FailedPrecondition, "The allocation's network is gone"));
    });
}

void NetworkHook::stop(Done done) {
    remove([done = std::move(done)](Status removed) {
        if (removed) failpoint("network_removed");
        done(std::move(removed));
    });
}

void NetworkHook::make(Done done) {
    control_.report_wait("Setting up the allocation's network");
    check_drivers([this, done](Result<std::string> creator) {
        if (!creator) return done(std::move(creator).error());
        auto alloc = interpolate_network(*control_.alloc(), *deps_.node(), deps_);
        if (!alloc) return done(std::move(alloc).error());
        intend(std::move(*alloc), *creator, done);
    });
}

// Checks that every task's driver can join the network. Calls `then` with the name of the driver that must
// create the network, or with "" if the agent creates it.
void NetworkHook::check_drivers(std::function<void(Result<std::string> creator)> then) {
    struct All {
        int open = 0;
        std::set<std::string> creators;
        std::optional<Error> error;
    };
    const auto& group = group_of(*control_.alloc());
    const auto mode = isolated_mode(group);
    auto all = std::make_shared<All>();
    all->open = group.tasks_size();
    for (const auto& task : group.tasks()) {
        auto on_result = on_strand([all, then, mode, name = task.name(), driver_name = task.driver()](
                                       NetworkHook&, Result<sdk::Capabilities> capabilities) {
            if (!capabilities) {
                if (!all->error) all->error = capabilities.error();
            } else {
                const auto& modes = capabilities->network_modes;
                if (std::find(modes.begin(), modes.end(), sdk::NetworkMode::Group) == modes.end() &&
                    !all->error)
                    all->error = make_error(Code::FailedPrecondition,
                                            "task {} does not support {:?} networking mode", name, mode);
                if (capabilities->must_create_network) all->creators.insert(driver_name);
            }
            if (--all->open > 0) return;
            if (all->creators.size() > 1 && !all->error)
                all->error = make_error(Code::FailedPrecondition,
                                        "only one driver of a group may create its network, found {}",
                                        fmt::join(all->creators, " and "));
            if (all->error) return then(*all->error);
            then(all->creators.empty() ? std::string() : *all->creators.begin());
        });
        auto driver = deps_.driver(task.driver());
        if (driver)
            (*driver)->capabilities(on_result);
        else
            on_result(Result<sdk::Capabilities>(driver.error()));
    }
}

void NetworkHook::intend(std::shared_ptr<const model::Allocation> alloc, const std::string& creator,
                         Done done) {
    auto stored = on_strand([creator, hostname = group_of(*alloc).networks(0).hostname(), done](
                                NetworkHook& self, Status status) {
        if (!status) return done(std::move(status));
        failpoint("network_intended");
        if (creator.empty()) return self.set_up(std::nullopt, done);
        self.create(creator, hostname, 1, done);
    });
    deps_.networks.post([networks = &deps_.networks, alloc = std::move(alloc), creator, stored]() mutable {
        stored(contain("network setup", [&] { return networks->intend(*alloc, creator); }));
    });
}

// Asks the driver `creator` to create the network, and retries if its plugin dies during the call. The failed
// call may have created the network, so the retry requests the same one.
void NetworkHook::create(const std::string& creator, const std::string& hostname, int attempt, Done done) {
    auto driver = deps_.driver(creator);
    if (!driver) return done(std::move(driver).error());
    auto on_result =
        on_strand([creator, hostname, attempt, done](NetworkHook& self, Result<sdk::CreatedNetwork> created) {
            if (created) return self.set_up(created->network, done);
            const auto code = created.error().code();
            if (attempt == kCreateAttemptsMax || (code != Code::Aborted && code != Code::Unavailable))
                return done(std::move(created).error().context("create network"));
            self.retry_timer_.expires_after(std::chrono::nanoseconds(kCreateRetryNs));
            self.retry_timer_.async_wait([weak = self.weak_from_this(), creator, hostname, attempt,
                                          done](const boost::system::error_code& ec) {
                auto again = weak.lock();
                if (!ec && again) again->create(creator, hostname, attempt + 1, done);
            });
        });
    (*driver)->create_network(id_, hostname, std::move(on_result));
}

void NetworkHook::set_up(std::optional<sdk::NetworkIsolation> made, Done done) {
    auto on_result = on_strand([done](NetworkHook& self, Result<AllocNetwork> network) {
        if (!network) return done(std::move(network).error());
        self.control_.use_network(*network);
        done({});
    });
    deps_.networks.post([networks = &deps_.networks, alloc = control_.alloc(), made, on_result]() mutable {
        on_result(contain("network setup", [&] { return networks->set_up(*alloc, std::move(made)); }));
    });
}

}  // namespace

std::shared_ptr<LifecycleHook> make_network_hook(AllocControl& control, const NetworkDeps& deps) {
    const auto& alloc = *control.alloc();
    const auto* group = model::find_group(alloc.job(), alloc.task_group());
    if (group == nullptr || isolated_mode(*group).empty()) return nullptr;
    return std::make_shared<NetworkHook>(control, deps);
}

// Runs the CNI teardown first, because it needs the network namespace. Removes the network's stored record
// last, so that an interrupted removal can be repeated.
void remove_alloc_network(const AllocNetworks& networks, DriverLookup find_driver,
                          const std::string& alloc_id, std::function<void(Status)> done) {
    networks.post([&networks, find_driver = std::move(find_driver), alloc_id, done = std::move(done)] {
        if (auto detached = contain("network teardown", [&] { return networks.detach(alloc_id); }); !detached)
            return done(std::move(detached));
        auto network = networks.made_by_driver(alloc_id);
        auto driver = network ? find_driver(network->driver) : make_error(Code::NotFound, "made here");
        // No driver to call: the agent created the network, or the driver was uninstalled.
        if (!driver) return done(networks.remove(alloc_id));
        (*driver)->destroy_network(
            alloc_id, network->isolation, [&networks, alloc_id, done](Status destroyed) {
                if (!destroyed) return done(std::move(destroyed));
                networks.post([&networks, alloc_id, done] { done(networks.remove(alloc_id)); });
            });
    });
}

void remove_unknown_networks(const AllocNetworks& networks, const DriverLookup& find_driver,
                             const std::function<bool(const std::string&)>& is_known) {
    for (const auto& id : networks.all()) {
        if (is_known(id)) continue;
        remove_alloc_network(networks, find_driver, id, [id](const Status& removed) {
            if (!removed)
                log::error("client", "cannot remove an unused network",
                           {{"alloc_id", id}, {"error", removed.error().message()}});
        });
    }
}

}  // namespace drover::agent
