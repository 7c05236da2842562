// SPDX-License-Identifier: Apache-2.0
// DeviceClaims has the device plugins prepare a task's devices before it starts, and release them after it
// has ended. A claim covers one task and one plugin, and outlives its allocation until it is released.
//
// Crash safety: a claim is stored before Prepare, its end before Release, and it is erased only after that.
// Threads: any. The callbacks of prepare() run under the lock, so they must only post.
#pragma once
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <tuple>

#include <boost/asio/steady_timer.hpp>

#include "agent/devices/device_lookup.h"
#include "base/clock.h"
#include "proto/client/devices.pb.h"

namespace drover::model {
class Node;
class NodeReport;
}  // namespace drover::model

namespace drover::agent {

class Store;

struct ClaimTiming {
    int64_t plugin_wait_ns = 30 * kSecond;  // after this, an absent plugin counts as a failure
    int64_t retry_min_ns = kSecond;
    int64_t retry_max_ns = 30 * kSecond;
};

class DeviceClaims : public std::enable_shared_from_this<DeviceClaims> {
 public:
    // As an argument, this has a task's identity and its devices of all plugins, and nothing else.
    using Record = client::DeviceClaim;

    // `on_change` is called on `io` when the effect of apply() has changed.
    DeviceClaims(boost::asio::io_context& io, Store& store, DeviceSources sources, std::string boot_id,
                 std::function<void()> on_change, ClaimTiming timing = {});

    // Resumes the stored claims. One whose allocation is unknown is only reported, since its task may run.
    void load(const std::vector<std::string>& stored,
              const std::function<bool(const std::string&)>& is_known);
    // Lets releases begin. `leftovers` returns the IDs ("ALLOC/TASK/SUFFIX") of dead tasks that their drivers
    // have not removed yet, and whose devices must wait. It is called under the lock.
    using Leftovers = std::function<std::vector<std::string>()>;
    void begin_releases(Leftovers leftovers = nullptr);
    // Waits up to `wait_ns` for the releases that have not failed, and then makes no more calls.
    void stop(int64_t wait_ns);

    // Waits until the task's devices are free, and prepares them. `on_wait` receives the reason of each
    // delay.
    void prepare(const Record& task, std::function<void(std::string)> on_wait, Done<void> done);
    // Ends a prepare() at once. A call to the plugin runs to its end, and release() is still needed.
    void cancel(const Record& task);
    // Notes a recovered task. It has no claim if an older agent started it or the state file was lost.
    void adopt(const Record& task);
    // Begins to release the devices of a task that no longer runs. Its write precedes later ones to the
    // store.
    void release(const Record& task);
    // Gives up the failing releases of a device, for an operator. Returns false if there are none.
    bool abandon(const std::string& device_id);

    // Returns the slots that the task's share of a device has.
    std::vector<int64_t> slots_of(const sdk::DeviceClaim& task, const std::string& plugin,
                                  const std::string& id) const;

    // Marks the devices that are being released as resetting, and as unhealthy if that has failed.
    void apply(model::Node& node) const;
    void report(model::NodeReport& report) const;

 private:
    using TaskKey = std::pair<std::string, std::string>;  // allocation ID and task name
    using ClaimKey = std::pair<TaskKey, std::string>;     // and plugin

    // Paces the calls for a start or a release. The times are monotonic.
    struct Retries {
        int64_t next_ns = 0;
        int64_t plugin_absent_since_ns = 0;
        int failures = 0;
    };
    struct Claim {
        Record record;
        int unsaved = 0;                // writes that are not durable yet
        std::optional<Record> in_call;  // as it was sent to the plugin
        bool adopted = false;           // not stored, and possibly unknown to the plugin
        int64_t orphaned_at = 0;        // Unix ns; set while its allocation is unknown
        Retries retries;

        std::string problem() const;
        bool is_resetting() const { return record.ended_at() != 0 && !record.only_slots(); }
    };
    struct Start {
        Record unassigned;            // the devices whose plugin has not been found yet
        std::vector<Record> pending;  // one for each plugin that has yet to prepare
        std::function<void(std::string)> on_wait;
        Done<void> done;
        std::string reason = {};  // the latest that on_wait received
        Retries retries = {};
        int unknown_outcomes = 0;
        std::optional<Status> result = {};

        void wait(std::string why);
    };
    using ClaimPtr = std::shared_ptr<Claim>;
    using Handler = void (DeviceClaims::*)(Claim&, const Status&);

    // All of these need the mutex.
    void reconcile();
    void advance_adoption(Record& task);
    void advance_start(Start& start);
    bool advance_prepare(Start& start, const Record& wanted);
    void create_claim(Start& start, const Record& wanted, const ReportedDevices& reported);
    void advance_release(const ClaimPtr& claim);
    void on_prepared(Claim& claim, const Status& status);
    void on_released(Claim& claim, const Status& status);
    void on_saved(Claim& claim, const Status&);

    std::vector<Record> assign_to_plugins(Record& task) const;
    const model::AllocatedDeviceResource* find_taken(const Record& wanted) const;
    std::vector<ClaimPtr> claims_of(const Record& task) const;
    std::shared_ptr<DeviceSource> find_plugin(const std::string& name) const;
    bool may_still_run(const Record& record) const;
    bool is_due(const Retries& retries);
    bool awaits_plugin(Retries& retries);
    void back_off(Retries& retries) const;
    void wake_at(int64_t mono_ns);
    Done<void> handle_with(Handler handler, const ClaimPtr& claim);
    void save(const ClaimPtr& claim);
    void erase(const Claim& claim);

    boost::asio::io_context& io_;
    Store& store_;
    const DeviceSources sources_;
    const std::string boot_id_;
    const std::function<void()> on_change_;
    const ClaimTiming timing_;

    mutable std::mutex mutex_;
    std::condition_variable reconciled_;
    boost::asio::steady_timer timer_;
    int64_t wake_ns_ = 0;
    std::map<ClaimKey, ClaimPtr> claims_;
    std::map<TaskKey, Start> starts_;
    std::map<TaskKey, Record> adoptions_;  // with the devices whose plugin has not been found yet
    std::string shown_;                    // a summary of the effect of apply(), to notice changes
    Leftovers leftovers_;
    bool releasing_ = false;
    bool stopped_ = false;
};

}  // namespace drover::agent
