// SPDX-License-Identifier: Apache-2.0
// See the header.
#include "agent/host/device_client.h"

#include <set>

#include <boost/asio/io_context.hpp>

#include "agent/common/strand.h"
#include "base/files.h"
#include "model/node_faults.h"

namespace drover::agent {
namespace {

// A plugin may report a fault only for the device as a whole.
void pass_faults_to_parts(std::vector<sdk::DeviceGroup>& groups) {
    std::map<std::string, sdk::Device> faulty;
    for (const auto& group : groups)
        for (const auto& device : group.devices)
            if (!device.healthy) faulty.emplace(device.id, device);
    for (auto& group : groups)
        for (auto& part : group.devices) {
            const auto parent = faulty.find(part.parent);
            if (parent == faulty.end() || !part.healthy) continue;
            part.healthy = false;
            part.health_description = fmt::format("{}: {}", part.parent, parent->second.health_description);
            part.draining = parent->second.draining;
            part.evacuate = parent->second.evacuate;
        }
}

}  // namespace

DeviceClient::DeviceClient(std::string name, std::string inventory_file, boost::asio::io_context& io,
                           std::function<void()> changed, int64_t stats_age_max_ns)
    : name_(std::move(name)),
      io_(io),
      changed_(std::move(changed)),
      stats_age_max_ns_(stats_age_max_ns),
      maintenance_file_(inventory_file + ".maintenance"),
      inventory_(std::move(inventory_file)),
      groups_(inventory_.unconfirmed()) {
    if (const auto stage = read_file(maintenance_file_); stage && !stage->empty())
        maintenance_ = *stage == "released" ? Maintenance::Released : Maintenance::Draining;
}

Status DeviceClient::set_maintenance(Maintenance stage) {
    constexpr const char* kNames[] = {"", "draining", "released"};
    DROVER_CHECK(write_file_durable(maintenance_file_, kNames[static_cast<int>(stage)]));
    if (maintenance_ == Maintenance::Released) set_unhealthy("its plugin is starting");
    maintenance_ = stage;
    changed_();
    return {};
}

void DeviceClient::attach(std::shared_ptr<PluginRpc> rpc) {
    const std::scoped_lock lock(inventory_mutex_, mutex_);
    inventory_.begin_reports();
    live_ = std::move(rpc);
    if (are_stats_stale()) stats_.clear();
    may_prepare_ = std::make_shared<std::atomic<bool>>(true);
}

void DeviceClient::detach(const PluginRpc& rpc) {
    std::lock_guard lock(mutex_);
    if (live_.get() == &rpc) live_ = nullptr;
}

void DeviceClient::set_groups(std::vector<sdk::DeviceGroup> groups) {
    {
        std::lock_guard lock(mutex_);
        reported_ = groups;
        if (groups_ == groups) return;
        groups_ = std::move(groups);
        std::set<GroupKey> there;
        for (const auto& group : groups_) there.emplace(group.vendor, group.type, group.name);
        std::erase_if(stats_, [&](const auto& entry) { return there.count(entry.first) == 0; });
    }
    changed_();
}

void DeviceClient::report(const std::vector<sdk::DeviceGroup>* found, const std::string& config,
                          const std::string& why_none) {
    const std::lock_guard lock(inventory_mutex_);
    if (!found) inventory_.begin_reports();
    auto groups = inventory_.complete(found ? *found : DeviceInventory::Groups(), config);
    pass_faults_to_parts(groups);
    if (!why_none.empty())
        for (auto& group : groups)
            for (auto& device : group.devices)
                device.health_description = fmt::format(
                    "the device is no longer present, and its plugin keeps looking: {}", why_none);
    set_groups(std::move(groups));
}

bool DeviceClient::forget_missing(const std::string& device_id) {
    const std::scoped_lock lock(inventory_mutex_, mutex_);
    return inventory_.forget(device_id, groups_);
}

void DeviceClient::add_stats(std::vector<sdk::DeviceGroupStats> stats) {
    std::lock_guard lock(mutex_);
    if (are_stats_stale()) stats_.clear();
    stats_received_ns_ = mono_now();
    for (auto& group : stats) {
        const bool known = std::any_of(groups_.begin(), groups_.end(), [&](const auto& g) {
            return g.vendor == group.vendor && g.type == group.type && g.name == group.name;
        });
        if (!known) continue;
        GroupKey key(group.vendor, group.type, group.name);
        stats_[std::move(key)] = std::move(group);
    }
}

void DeviceClient::set_unhealthy(const std::string& reason) {
    bool changed = false;
    {
        std::lock_guard lock(mutex_);
        for (auto& group : groups_) {
            for (auto& device : group.devices) {
                changed |= device.healthy || device.health_description != reason;
                device.healthy = false;
                device.health_description = reason;
            }
        }
    }
    if (changed) changed_();
}

std::vector<sdk::DeviceGroup> DeviceClient::groups() const {
    std::lock_guard lock(mutex_);
    auto groups = groups_;
    if (maintenance_ == Maintenance::None) return groups;
    for (auto& group : groups)
        for (auto& device : group.devices) {
            device.healthy = false;
            device.draining = device.evacuate = true;
            device.health_description =
                fmt::format("{} {}", maintenance_ == Maintenance::Released ? "released" : "being released",
                            model::kInMaintenance);
        }
    return groups;
}

std::vector<sdk::DeviceGroup> DeviceClient::reported() const {
    const std::lock_guard lock(mutex_);
    return reported_;
}

std::vector<sdk::DeviceGroupStats> DeviceClient::stats() const {
    std::lock_guard lock(mutex_);
    std::vector<sdk::DeviceGroupStats> out;
    if (are_stats_stale()) return out;
    for (const auto& [key, group] : stats_) out.push_back(group);
    return out;
}

bool DeviceClient::are_stats_stale() const {
    return !stats_.empty() && mono_now() - stats_received_ns_ > stats_age_max_ns_;
}

int64_t DeviceClient::stats_stale_since() const {
    const std::lock_guard lock(mutex_);
    return live_ && are_stats_stale() ? unix_now() - (mono_now() - stats_received_ns_) : 0;
}

template <class Callback>
std::shared_ptr<PluginRpc> DeviceClient::connection(Callback& done) {
    if (const std::lock_guard lock(mutex_); live_) return live_;
    run_on(io_, [done = std::move(done), name = name_] {
        done(Error(Code::Unavailable, fmt::format("device plugin \"{}\" is not running", name), Retry::Yes));
    });
    return nullptr;
}

void DeviceClient::reserve(const sdk::DeviceClaim& claim, Done<sdk::DeviceReservation> done) {
    if (const auto rpc = connection(done)) rpc->device_reserve(claim, std::move(done));
}

void DeviceClient::clear_fault(const std::string& device_id, Done<void> done) {
    if (maintenance_ != Maintenance::None)
        return run_on(io_, [done = std::move(done)] {
            done(Error(Code::FailedPrecondition,
                       "the device is released; first run `drover node gpus return`"));
        });
    if (forget_missing(device_id)) {
        changed_();
        return run_on(io_, [done = std::move(done)] { done({}); });
    }
    if (const auto rpc = connection(done)) rpc->device_clear_fault(device_id, std::move(done));
}

bool DeviceClient::is_running() const {
    const std::lock_guard lock(mutex_);
    return live_ != nullptr;
}

bool DeviceClient::may_prepare() const {
    const std::lock_guard lock(mutex_);
    return *may_prepare_;
}

void DeviceClient::prepare(const sdk::DeviceClaim& claim, Done<void> done) {
    std::unique_lock lock(mutex_);
    const auto may_prepare = may_prepare_;  // read first, so that it is never newer than the connection
    lock.unlock();
    if (const auto rpc = connection(done))
        rpc->device_prepare(claim, [may_prepare, done = std::move(done)](Status status) {
            if (!status && status.error().code() == Code::Unimplemented) *may_prepare = false;
            done(std::move(status));
        });
}

void DeviceClient::release(const sdk::DeviceClaim& claim, Done<void> done) {
    if (const auto rpc = connection(done)) rpc->device_release(claim, std::move(done));
}

}  // namespace drover::agent
