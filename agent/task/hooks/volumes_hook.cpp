// SPDX-License-Identifier: Apache-2.0
// The group's volumes, at the places where the task's volume_mount blocks want them: directories that the
// operator named in the client's configuration, or those that the scheduler gave to the allocation.
#include "agent/storage/csi/mounts.h"
#include "agent/task/hooks/hook.h"
#include "model/volumes.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

Status volumes_hook(TaskContext& context) {
    for (const auto& mount : context.task->volume_mounts()) {
        const auto fail = [&](Code code, const std::string& why) {
            return make_error(code, "volume_mount {:?}: {}", mount.volume(), why);
        };
        const auto& wanted = context.group->volumes();
        const auto volume = wanted.find(mount.volume());
        if (volume == wanted.end())
            return fail(Code::InvalidArgument, "the group has no volume block of that name");
        const auto& here = context.node->host_volumes();
        const auto source = model::volume_source(volume->second, context.alloc->name());
        const auto given = context.alloc->volumes().find(volume->first);
        const auto found = here.find(source);
        const bool dynamic = given != context.alloc->volumes().end();
        if (!dynamic && volume->second.type() != "host")
            return fail(
                Code::Unimplemented,
                fmt::format("the servers have not assigned a volume of type {:?}", volume->second.type()));
        if (!dynamic && found == here.end())
            return fail(Code::FailedPrecondition,
                        fmt::format("this node has no host_volume {:?} in its configuration", source));
        if (!context.capabilities.accepts_mounts)
            return fail(Code::FailedPrecondition,
                        fmt::format("driver {:?} does not support mounts", context.task->driver()));
        const auto path =
            !dynamic ? found->second.path()
            : given->second.csi_plugin().empty()
                ? given->second.path()
                : csi_mount_point(context.client->state_dir(), csi_mount_of(*context.alloc, given->second));
        context.config.mounts.push_back({.task_path = interpolate(mount.destination(), context.env),
                                         .host_path = path,
                                         .read_only = mount.read_only() || volume->second.read_only() ||
                                                      (!dynamic && found->second.read_only()),
                                         .propagation_mode = mount.propagation_mode(),
                                         .selinux_label = mount.selinux_label(),
                                         .request_name = volume->first});
    }
    return {};
}

}  // namespace drover::agent
