// SPDX-License-Identifier: Apache-2.0
// DevicePlugin: what an author of a device plugin implements (GPUs, FPGAs, USB sticks, ...): which devices
// this machine has, what a task needs to use some of them, and how they are doing. serve.h runs it as a
// plugin process.
//
// Threads: as for Driver (drover/driver.h): the SDK calls from a pool, every function may block, and several
// may run at the same time. A device plugin may be killed at any instruction. Its successor must report the
// same device IDs, and be able to release what it prepared.
//
// Errors: the text is what operators and users read. Unavailable and Cancelled mean a dead plugin to hosts,
// so the SDK sends them as Unknown.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "drover/call.h"
#include "drover/hclspec.h"
#include "drover/types.h"

namespace drover::sdk {

enum class DeviceState : uint8_t {
    Ready,
    Resetting,  // tasks get it only if no other suits them, and prepare_devices() must then wait for it
    Absent,     // implies unhealthy
};

struct Device {
    std::string id;  // unique in the plugin, and stable: with the plugin's name, it identifies the device
    bool healthy = true;             // false ends the tasks that have it, and drover places them anew
    std::string health_description;  // why not
    std::string pci_bus_id;          // "0000:03:00.0", "" when it has none: where it is in the topology
    // The same text for devices that a fast link of their own joins (NVLink): a task that asks for several
    // gets them from one such group where it can.
    std::string link_group = {};
    // The number of direct links to each peer, by device ID. Empty if a switch connects the whole link group.
    std::map<std::string, uint32_t> links = {};
    bool draining = false;  // if unhealthy: the device gets no new tasks, but running ones may finish
    bool evacuate = false;  // if draining: services, which never finish, move to other devices
    // The ID of the device that this is a part of, which has no parent itself and need not be listed. A task
    // that holds either excludes all others from the other.
    std::string parent = {};
    DeviceState state = DeviceState::Ready;
    friend bool operator==(const Device&, const Device&) = default;
};

// How several tasks may have one device. Nomad's agent knows nothing of this, and gives out whole devices.
struct DeviceSharing {
    static constexpr int64_t kReplicasMax = 256;
    int64_t replicas = 0;   // so many tasks that do not say what they need; 0: one
    int64_t memory_mb = 0;  // of each device, for tasks that ask for a part of it; 0: not shared by memory
    bool enforced = false;  // reserve_share() sees to it that a task cannot use more than its share
    bool between_namespaces = false;  // tasks on one device can neither read nor disturb each other
    friend bool operator==(const DeviceSharing&, const DeviceSharing&) = default;
};

// What a task has of each of its devices.
struct DeviceShare {
    double part = 0;        // below 1; 0: all of it
    int64_t memory_mb = 0;  // what that is, where the group has DeviceSharing::memory_mb
    friend bool operator==(const DeviceShare&, const DeviceShare&) = default;
};

enum class DeviceClass : uint8_t {
    Unspecified,  // an accelerator if its type is "gpu"; otherwise not one, and shared between namespaces
    Accelerator,  // charged, queued, monitored and listed as GPUs are
    Other,
};

// The sets of a group's devices that one request may get. By default all are valid. Use at most one member.
struct DeviceSets {
    static constexpr size_t kListedIdsMax = 4096;       // in all sets together
    bool connected = false;                             // by Device::links, or by a link group without any
    std::vector<std::vector<std::string>> listed = {};  // IDs; list single devices too if they work alone
    friend bool operator==(const DeviceSets&, const DeviceSets&) = default;
};

// Devices that are alike. A job asks for "type", "vendor/type" or "vendor/type/name".
struct DeviceGroup {
    std::string vendor;  // "nvidia"
    std::string type;    // "gpu"
    std::string name;    // "Tesla H100"
    std::vector<Device> devices;
    std::map<std::string, Attribute> attributes;  // with units: {"memory", {81559, "MiB"}}
    DeviceSharing sharing = {};
    DeviceClass device_class = DeviceClass::Unspecified;
    DeviceSets valid_sets = {};
    // Describes the `config` block of a job's `device` block. Without a schema, jobs may not have one.
    std::optional<HclSpec> config_schema = {};
    // A request that states no preference gets these devices last, as it does parts of a device.
    bool last_resort = false;
    friend bool operator==(const DeviceGroup&, const DeviceGroup&) = default;
};

// What the host gives to the task that got the devices.
struct DeviceReservation {
    StringMap env;
    std::vector<Mount> mounts;        // task_path, host_path, read_only
    std::vector<DeviceNode> devices;  // task_path, host_path, cgroup_permissions
    // Container Device Interface names ("vendor/class=name") for container drivers to apply. Nomad and other
    // drivers ignore them, so fill in the fields above too.
    std::vector<std::string> cdi_devices = {};
    // The keys of `env` that hold comma-separated lists, which drover joins across a task's reservations.
    // Keys that end in _VISIBLE_DEVICES are always joined.
    std::vector<std::string> list_variables = {};
    friend bool operator==(const DeviceReservation&, const DeviceReservation&) = default;
};

// One figure: a value, or a part of a whole (numerator, denominator), with its unit and what it is.
struct StatValue {
    std::variant<std::monostate, bool, int64_t, double, std::string> value;
    std::optional<double> denominator;  // of a number: what 100 % is; sent as the value's own kind
    std::string unit;                   // free text, shown after the value: "MiB", "C"
    std::string description;
    friend bool operator==(const StatValue&, const StatValue&) = default;
};
struct StatObject {
    std::map<std::string, StatValue> values;
    std::map<std::string, StatObject> nested;
    friend bool operator==(const StatObject&, const StatObject&) = default;
};
// Where a plugin tells what each process uses of a shared device:
// stats.nested[kProcessStats].values["<pid>"], whole numbers in the unit of the summary. drover shows a task
// the sum of its own processes.
inline constexpr char kProcessStats[] = "processes";
struct DeviceStats {
    StatValue summary;  // the one figure that overviews show
    StatObject stats;
    int64_t timestamp_unix_ns = 0;  // 0: filled in by the SDK
    // An accelerator's usage, where it is measured. Without a summary, the memory becomes that.
    std::optional<int64_t> utilization_percent = {}, memory_used_mb = {}, memory_total_mb = {};
    friend bool operator==(const DeviceStats&, const DeviceStats&) = default;
};
struct DeviceGroupStats {
    std::string vendor, type, name;
    std::map<std::string, DeviceStats> instances;  // by device id
    friend bool operator==(const DeviceGroupStats&, const DeviceGroupStats&) = default;
};

// What a task has of one device.
struct DeviceAssignment {
    // For a share of a group that has a class and is shared only by replicas: which ones, counted from 0. No
    // other task gets them until this one's claim is released.
    std::vector<int64_t> slots;
    // The job's `config` block as MessagePack, for Schema<T>::decode(). Empty under Nomad, and without a
    // schema.
    std::string config;
    friend bool operator==(const DeviceAssignment&, const DeviceAssignment&) = default;
};

// The devices of this plugin that are assigned to one task of an allocation. `alloc_id` and `task_name`
// identify the claim. It lasts across the task's restarts.
struct DeviceClaim {
    std::string alloc_id, task_name, job_namespace, job_id;
    std::vector<std::string> device_ids;
    DeviceShare share = {};                                    // the smallest, if the task's shares differ
    std::map<std::string, DeviceAssignment> assignments = {};  // has an entry for each of `device_ids`
    friend bool operator==(const DeviceClaim&, const DeviceClaim&) = default;
};

// The services that the SDK offers to a device plugin.
struct DeviceContext {
    // A private directory for this plugin that survives restarts and reboots. The plugin creates it when it
    // first needs it. Empty under Nomad.
    std::string state_dir;
    // Makes the SDK call fingerprint() now and report the result. Thread-safe, and never blocks.
    std::function<void()> fingerprint_changed = [] {};
};

class DevicePlugin {
 public:
    virtual ~DevicePlugin() = default;

    // --- who it is: no side effects, the same answer each time, callable at any time, also before set_config
    virtual std::string name() const = 0;     // what operators see; not empty
    virtual std::string version() const = 0;  // "0.1.0"; of two plugins of one name the higher one is used
    virtual std::optional<HclSpec> config_schema() const { return std::nullopt; }  // none: takes no config

    // The plugin's config block as msgpack (Schema<T>::decode() reads it). Idempotent; see Driver::set_config. An Error
    // ends the instance and is shown to the operator.
    virtual Status set_config(std::string_view msgpack) = 0;

    // All devices of this machine, each time; asked at once, then every fingerprint_period_ns(); what changed
    // is sent on. NotFound: this machine has no library or driver for them: the plugin is shut down, and
    // drover asks again later. After any other error the devices take nothing new and their tasks go on:
    // drover launches the plugin anew after a while, Nomad with its next start. Overlaps with reserve() and
    // stats().
    virtual Result<std::vector<DeviceGroup>> fingerprint() = 0;
    // Nanoseconds; more than 0.
    virtual int64_t fingerprint_period_ns() const { return 30'000'000'000; }

    // What a task needs to use exactly these devices. Pure: a reservation is not counted here, may be asked again after
    // a crash of either side, and is never returned. NotFound names an id that is not there; any error fails the setup
    // of the task with its text. Calls for several tasks overlap.
    virtual Result<DeviceReservation> reserve(const std::vector<std::string>& /*device_ids*/) {
        return Error(Code::Internal, "the plugin must override reserve() or reserve_claim()");
    }
    // In place of reserve() for a task that has only a share of the devices: for plugins that can hold it to
    // that.
    virtual Result<DeviceReservation> reserve_share(const std::vector<std::string>& device_ids,
                                                    const DeviceShare& /*share*/) {
        return reserve(device_ids);
    }
    // Replaces both, for a plugin that needs the task, its slots or its `config`. The claim has the devices
    // of one `device` block. Under Nomad it names no task.
    virtual Result<DeviceReservation> reserve_claim(const DeviceClaim& claim) {
        return claim.share.part > 0 ? reserve_share(claim.device_ids, claim.share)
                                    : reserve(claim.device_ids);
    }

    // How all devices are doing, asked at the host's interval (a second) while one listens. Groups left out keep their
    // last figures. An error ends the stream; a host asks again later.
    virtual Result<std::vector<DeviceGroupStats>> stats() = 0;

    // Forgets a recorded fault, for `drover node device clear`. Idempotent. Returns FailedPrecondition if the
    // device is still unhealthy.
    virtual Status clear_fault(const std::string& /*device_id*/) {
        return Error(Code::Unimplemented, "the plugin does not record faults");
    }

    // Receives the context, once, before set_config().
    virtual void attach_context(const DeviceContext& /*context*/) {}

    // Sets the devices up for a task, before reserve(). Idempotent. An error with Retry::Yes is retried, and
    // any other fails the task. Unimplemented also turns release_devices() off, so return success if only
    // that is needed. Nomad calls neither.
    virtual Status prepare_devices(const DeviceClaim& /*claim*/) {
        return Error(Code::Unimplemented, "the plugin does not prepare devices");
    }
    // Undoes prepare_devices() after the task has ended, even if that failed or never arrived. Idempotent. It
    // is repeated until it succeeds, across restarts, and no other task gets the whole device meanwhile.
    virtual Status release_devices(const DeviceClaim& /*claim*/) {
        return Error(Code::Unimplemented, "the plugin does not release devices");
    }
};

}  // namespace drover::sdk
