// SPDX-License-Identifier: Apache-2.0
// DeviceSource: one device plugin as the device manager sees it. It stays valid while the plugin's process is
// killed, relaunched or upgraded, and keeps what was last known of its devices. Implemented by device_client.cpp
// over gRPC, and by fakes in tests.
//
// Threads: every member may be called from any thread and never blocks. `done` is called exactly once, on an
// unspecified thread, never from inside the call; it must not block.
#pragma once
#include <string>
#include <vector>

#include "agent/host/driver.h"
#include "drover/device.h"

namespace drover::model {
struct DeviceIdentity;
}  // namespace drover::model

namespace drover::agent {

std::string device_class_name(const sdk::DeviceGroup& group);  // as in a node's device groups
bool is_accelerator_group(const sdk::DeviceGroup& group);
model::DeviceIdentity device_identity(const std::string& plugin, const sdk::DeviceGroup& group,
                                      const sdk::Device& device);

// In both stages, the devices are unhealthy. The stage survives restarts and reboots.
enum class Maintenance : uint8_t {
    None,
    Draining,
    Released,  // the plugin is shut down right after each launch, before it opens a device
};

class DeviceSource {
 public:
    virtual ~DeviceSource() = default;

    virtual const std::string& name() const = 0;
    // All devices, as the last fingerprint said; each unhealthy, with the reason, while the plugin is away
    // for more than a moment. Before the first fingerprint, those that it had earlier, as unhealthy.
    virtual std::vector<sdk::DeviceGroup> groups() const = 0;
    // As the plugin said it last, whatever has become of the plugin since.
    virtual std::vector<sdk::DeviceGroup> reported() const { return groups(); }
    // The newest figures of those devices; a group is absent until the plugin has sent some, and while they
    // are stale.
    virtual std::vector<sdk::DeviceGroupStats> stats() const = 0;
    // Returns when the running plugin last sent statistics, in Unix ns, if they are stale. Otherwise returns
    // 0.
    virtual int64_t stats_stale_since() const { return 0; }
    // What a task needs to use exactly these devices. Errors: the plugin's own; Unavailable (Retry::Yes) when
    // it is not running now.
    virtual void reserve(const sdk::DeviceClaim& claim, Done<sdk::DeviceReservation> done) = 0;
    // Asks the plugin to forget a recorded fault. Unimplemented if it records none.
    virtual void clear_fault(const std::string& device_id, Done<void> done) = 0;

    virtual Maintenance maintenance() const { return Maintenance::None; }
    // Blocks until the stage is on disk.
    virtual Status set_maintenance(Maintenance) { return Error(Code::Unimplemented, "not a plugin"); }
    bool has_accelerators() const { return std::ranges::any_of(groups(), is_accelerator_group); }

    virtual bool is_running() const = 0;
    // Returns false once the plugin's current process has answered prepare() with Unimplemented.
    virtual bool may_prepare() const = 0;
    // These fail like reserve(). They cannot be cancelled, since a release must not overtake its prepare.
    virtual void prepare(const sdk::DeviceClaim& claim, Done<void> done) = 0;
    virtual void release(const sdk::DeviceClaim& claim, Done<void> done) = 0;
};

}  // namespace drover::agent
