// SPDX-License-Identifier: Apache-2.0
#include "agent/task/reserved_devices.h"

#include "proto/client/state.pb.h"

namespace drover::agent {

client::ReservedDevices to_record(const sdk::DeviceReservation& reserved) {
    client::ReservedDevices out;
    out.mutable_env()->insert(reserved.env.begin(), reserved.env.end());
    out.mutable_cdi_devices()->Assign(reserved.cdi_devices.begin(), reserved.cdi_devices.end());
    for (const auto& mount : reserved.mounts) {
        auto& to = *out.add_mounts();
        to.set_task_path(mount.task_path);
        to.set_host_path(mount.host_path);
        to.set_read_only(mount.read_only);
        to.set_propagation_mode(mount.propagation_mode);
    }
    for (const auto& node : reserved.devices) {
        auto& to = *out.add_nodes();
        to.set_task_path(node.task_path);
        to.set_host_path(node.host_path);
        to.set_cgroup_permissions(node.cgroup_permissions);
    }
    return out;
}

sdk::DeviceReservation from_record(const client::ReservedDevices& record) {
    sdk::DeviceReservation out;
    out.env.insert(record.env().begin(), record.env().end());
    out.cdi_devices.assign(record.cdi_devices().begin(), record.cdi_devices().end());
    for (const auto& mount : record.mounts()) {
        auto& to = out.mounts.emplace_back();
        to.task_path = mount.task_path();
        to.host_path = mount.host_path();
        to.read_only = mount.read_only();
        to.propagation_mode = mount.propagation_mode();
    }
    for (const auto& node : record.nodes())
        out.devices.push_back({node.task_path(), node.host_path(), node.cgroup_permissions()});
    return out;
}

}  // namespace drover::agent
