// SPDX-License-Identifier: Apache-2.0
// DeviceClient: the DeviceSource of one device plugin's name, over whatever instance of it lives at the moment. The
// supervisor attaches and detaches connections and hands over what the streams bring.
//
// Threads: any. A mutex guards the few fields; no callback is made while it is held.
#pragma once
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <tuple>
#include <vector>

#include "agent/host/device.h"
#include "agent/host/device_inventory.h"
#include "agent/host/plugin_rpc.h"

namespace drover::agent {

class DeviceClient : public DeviceSource {
 public:
    // `changed` is called when groups() has.
    DeviceClient(std::string name, std::string inventory_file, boost::asio::io_context& io,
                 std::function<void()> changed, int64_t stats_age_max_ns = HostLimits().device_stats_age_ns);

    // --- for the supervisor
    void attach(std::shared_ptr<PluginRpc> rpc);
    void detach(const PluginRpc& rpc);
    void set_groups(std::vector<sdk::DeviceGroup> groups);  // replaces all
    // Like set_groups(), but keeps expected devices as unhealthy. Null means that the plugin cannot enumerate
    // any, which fails no task.
    void report(const std::vector<sdk::DeviceGroup>* found, const std::string& config,
                const std::string& why_none = "");
    void add_stats(std::vector<sdk::DeviceGroupStats> stats);
    // What is known stays, but nothing of it may be given out.
    void set_unhealthy(const std::string& reason);

    // --- DeviceSource
    const std::string& name() const override { return name_; }
    std::vector<sdk::DeviceGroup> groups() const override;
    std::vector<sdk::DeviceGroup> reported() const override;
    std::vector<sdk::DeviceGroupStats> stats() const override;
    int64_t stats_stale_since() const override;
    void reserve(const sdk::DeviceClaim& claim, Done<sdk::DeviceReservation> done) override;
    void clear_fault(const std::string& device_id, Done<void> done) override;
    Maintenance maintenance() const override { return maintenance_; }
    Status set_maintenance(Maintenance stage) override;
    bool is_running() const override;
    bool may_prepare() const override;
    void prepare(const sdk::DeviceClaim& claim, Done<void> done) override;
    void release(const sdk::DeviceClaim& claim, Done<void> done) override;

 private:
    using GroupKey = std::tuple<std::string, std::string, std::string>;

    bool forget_missing(const std::string& device_id);
    bool are_stats_stale() const;  // needs the mutex
    // Returns the connection. If the plugin is not running, fails `done` and returns null.
    template <class Callback>
    std::shared_ptr<PluginRpc> connection(Callback& done);

    const std::string name_;
    boost::asio::io_context& io_;
    const std::function<void()> changed_;
    const int64_t stats_age_max_ns_;

    const std::string maintenance_file_;
    std::atomic<Maintenance> maintenance_ = Maintenance::None;
    std::mutex inventory_mutex_;  // taken before mutex_
    DeviceInventory inventory_;

    mutable std::mutex mutex_;
    std::shared_ptr<PluginRpc> live_;
    // Of the latest connection, and shared with its calls.
    std::shared_ptr<std::atomic<bool>> may_prepare_ = std::make_shared<std::atomic<bool>>(true);
    std::vector<sdk::DeviceGroup> groups_, reported_;
    std::map<GroupKey, sdk::DeviceGroupStats> stats_;
    int64_t stats_received_ns_ = 0;  // monotonic
};

}  // namespace drover::agent
