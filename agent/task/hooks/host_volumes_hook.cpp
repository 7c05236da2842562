// SPDX-License-Identifier: Apache-2.0
#include "agent/task/hooks/host_volumes_hook.h"

#include "agent/storage/volumes/volume_monitor.h"
#include "agent/storage/volumes/volume_plugins.h"
#include "agent/task/hooks/waiting_hook.h"
#include "base/files.h"
#include "base/volume_access.h"
#include "model/volumes.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

// What preparing one mount needs. It is a copy, because that runs on the probe's thread.
struct VolumeUse {
    const agentconfig::Client* client;
    sdk::Mount mount;
    std::string name, id;       // the ID is empty for a static volume
    std::optional<Owner> user;  // set if the task's IDs on the host are known, and are not root's
    bool restricted = false;

    const std::string& key() const { return id.empty() ? name : id; }
};

// A registered volume can name any directory, also through a link.
Status check_outside_allocations(const VolumeUse& use, const ProbedVolume& volume) {
    DROVER_TRY(const auto host, Directory::open("/"));
    const auto allocs = host.find(use.client->alloc_dir(), Links::Inside);
    if (!allocs || !volume.real_path.starts_with(allocs->path + "/")) return {};
    return make_error(Code::PermissionDenied,
                      "volume path {:?} is inside an allocation directory; register another host_path",
                      use.mount.host_path);
}

Result<sdk::Mount> prepare_mount(const VolumeUse& use, const ProbedVolume& volume) {
    sdk::Mount mount = use.mount;
    // autofs mounts on the host. Such a mount arrives with the host's flags, and so may be writable.
    if (volume.has_automounts && mount.propagation_mode != "bidirectional" &&
        !(mount.read_only && use.restricted))
        mount.propagation_mode = "host-to-task";
    if (use.id.empty()) return mount;
    if (is_made_by_external_plugin(use.client->state_dir(), use.id)) {
        DROVER_CHECK(check_restored(use.client->state_dir(), use.id));
    } else if (mount.host_path != join_path(use.client->host_volumes_dir(), use.id)) {
        DROVER_CHECK(check_outside_allocations(use, volume));
    } else if (use.user) {
        DROVER_TRY(const auto dir, Directory::open(mount.host_path));
        DROVER_CHECK(grant_volume_access(dir, *use.user));
    } else {
        mount.grant_access = true;
    }
    return mount;
}

// Returns nothing for the mount of a CSI volume or a device.
std::optional<VolumeUse> use_of(const TaskContext& context, const sdk::Mount& mount) {
    const auto request = context.group->volumes().find(mount.request_name);
    if (request == context.group->volumes().end()) return std::nullopt;
    const auto given = context.alloc->volumes().find(mount.request_name);
    const bool is_dynamic = given != context.alloc->volumes().end();
    if (is_dynamic && !given->second.csi_plugin().empty()) return std::nullopt;
    const bool knows_user =
        context.is_unprivileged_container() || (context.config.account && context.owner.uid != 0);
    return VolumeUse{context.client,
                     mount,
                     model::volume_source(request->second, context.alloc->name()),
                     is_dynamic ? given->second.id() : "",
                     knows_user ? std::optional(context.owner) : std::nullopt,
                     context.config.isolation == Isolation::Restricted};
}

class HostVolumesHook final : public WaitingHook {
 public:
    HostVolumesHook(TaskControl& control, VolumeMonitor& monitor) : WaitingHook(control), monitor_(monitor) {}

 private:
    void attempt() override {
        const auto& context = *control().context();
        for (const auto& mount : context.config.mounts)
            if (const auto use = use_of(context, mount))
                if (const auto fault = monitor_.fault(use->key()); !fault.empty())
                    return wait_for(use->name, fault);
        check_from(0);
    }

    void wait_for(const std::string& name, const std::string& fault) {
        retry(fmt::format("Waiting for host volume {:?}: {}", name, fault));
    }

    void check_from(size_t index) {
        const auto& context = *control().context();
        if (index == context.config.mounts.size()) return finish({});
        const auto use = use_of(context, context.config.mounts[index]);
        if (!use) return check_from(index + 1);
        auto unavailable =
            on_strand([this, name = use->name](const Error& error) { wait_for(name, error.message()); });
        auto prepared = on_strand([this, index](const Result<sdk::Mount>& mount) {
            if (!mount) return finish(mount.error());
            control().context()->config.mounts[index] = *mount;
            check_from(index + 1);
        });
        monitor_.check(use->key(), use->mount.host_path,
                       [use = *use, unavailable, prepared](const auto& volume) mutable {
                           volume ? prepared(prepare_mount(use, *volume)) : unavailable(volume.error());
                       });
    }

    VolumeMonitor& monitor_;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_host_volumes_hook(TaskControl& control, VolumeMonitor* monitor) {
    if (!monitor || control.context()->task->volume_mounts().empty()) return nullptr;
    return std::make_shared<HostVolumesHook>(control, *monitor);
}

}  // namespace drover::agent
