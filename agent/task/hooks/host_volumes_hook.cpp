// SPDX-License-Identifier: Apache-2.0
#include "agent/task/hooks/host_volumes_hook.h"

#include <climits>

#include "agent/storage/volumes/volume_monitor.h"
#include "agent/storage/volumes/volume_plugins.h"
#include "agent/task/hooks/waiting_hook.h"
#include "base/files.h"
#include "base/volume_access.h"
#include "model/log_output.h"
#include "model/status.h"
#include "model/volumes.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

// autofs repeats a failure for its negative_timeout, which is a minute by default.
constexpr int64_t kAutofsForgetsNs = 75 * kSecond;

// What preparing one mount needs. It is a copy, because that runs on the probe's thread.
struct VolumeUse {
    const agentconfig::Client* client;
    sdk::Mount mount;
    std::string name, id;       // the ID is empty for a static volume
    std::optional<Owner> user;  // set if the task's IDs on the host are known, and are not root's
    bool restricted = false;
    bool pins = false;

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

// Returns true if the group mounts a static volume, and would miss its data on a new file system.
bool pins_volume(const TaskContext& context, const std::string& request_name) {
    const auto request = context.group->volumes().find(request_name);
    return request != context.group->volumes().end() && !context.alloc->volumes().contains(request_name) &&
           (request->second.sticky() || !model::runs_to_completion(context.alloc->job().type()));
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
                     context.config.isolation == Isolation::Restricted,
                     pins_volume(context, mount.request_name)};
}

// Returns the task's path of a file in each directory that its start needs. A "-" stands for any name.
std::vector<std::string> files_of_start(const TaskContext& context) {
    const auto& config = context.task->config().fields();
    const auto given = config.find("work_dir");
    const std::string work_dir =
        given == config.end() ? "" : interpolate(given->second.string_value(), context.env);
    std::vector<std::string> files = {work_dir + "/-",
                                      interpolate(context.task->log_config().output(), context.env)};
    const auto& block = context.task->init();
    for (const std::string* pattern : {&block.input(), &block.output(), &block.error()}) {
        const std::string file = pattern->substr(0, pattern->find('%')) + "-";
        files.push_back(file.starts_with('/') ? file : fmt::format("{}/{}", work_dir, file));
    }
    return files;
}

StartDirectories directories_of_start(const TaskContext& context, size_t mount_index,
                                      const ProbedVolume& volume) {
    StartDirectories directories{volume.real_path, {}, {context.owner.uid, context.owner.gid}};
    if (!volume.has_automounts && !volume.has_network_mounts) return directories;
    if (const auto& account = context.config.account)
        for (const auto& group : account->groups) directories.ids.push_back(group.gid);
    std::vector<model::OutputMount> mounts;
    mounts.reserve(context.config.mounts.size());
    for (const auto& mount : context.config.mounts) mounts.push_back({mount.task_path, true});
    for (const auto& file : files_of_start(context)) {
        const auto place = model::place_log_output(file, mounts);
        if (!place || place->mount != mount_index || file.size() > PATH_MAX) continue;
        if (const size_t slash = place->path.rfind('/'); slash != std::string::npos)
            directories.paths.insert(place->path.substr(0, slash));
    }
    return directories;
}

class HostVolumesHook final : public WaitingHook {
 public:
    HostVolumesHook(TaskControl& control, VolumeMonitor& monitor) : WaitingHook(control), monitor_(monitor) {}

    // An older agent may have started the task.
    void running() override {
        const auto& context = *control().context();
        for (const auto& mount : context.task->volume_mounts())
            if (pins_volume(context, mount.volume()))
                monitor_.pin(
                    model::volume_source(context.group->volumes().at(mount.volume()), context.alloc->name()));
    }

 private:
    struct Prepared {
        ProbedVolume volume;
        Result<sdk::Mount> mount;
    };

    void attempt() override {
        const auto& context = *control().context();
        for (const auto& mount : context.config.mounts)
            if (const auto use = use_of(context, mount))
                if (const auto fault = monitor_.fault(use->key()); !fault.empty())
                    return wait_for(use->name, fault);
        check_from(0);
    }

    void wait_for(const std::string& name, const std::string& fault) {
        map_responds_since_ns_.clear();
        retry(describe_wait(name, fault));
    }
    static std::string describe_wait(const std::string& name, const std::string& fault) {
        return fmt::format("Waiting for host volume {:?}: {}", name, fault);
    }

    void check_from(size_t index) {
        const auto& context = *control().context();
        if (index == context.config.mounts.size()) {
            map_responds_since_ns_.clear();
            return finish({});
        }
        const auto use = use_of(context, context.config.mounts[index]);
        if (!use) return check_from(index + 1);
        auto unavailable =
            on_strand([this, name = use->name](const Error& error) { wait_for(name, error.message()); });
        auto prepared = on_strand([this, index, use = *use](const Prepared& result) {
            if (!result.mount) return finish(result.mount.error());
            control().context()->config.mounts[index] = *result.mount;
            check_directories(index, use, result.volume);
        });
        monitor_.check(use->key(), use->mount.host_path,
                       [monitor = &monitor_, use = *use, unavailable, prepared](const auto& volume) mutable {
                           if (!volume) return unavailable(volume.error());
                           if (use.pins) {
                               monitor->pin(use.key());
                               monitor->save();  // before the task writes any data
                           }
                           prepared(Prepared{*volume, prepare_mount(use, *volume)});
                       });
    }

    void check_directories(size_t index, const VolumeUse& use, const ProbedVolume& volume) {
        const auto directories = directories_of_start(*control().context(), index, volume);
        if (directories.paths.empty()) return check_from(index + 1);
        monitor_.check_directories(
            use.key(), directories,
            on_strand([this, index, name = use.name](const std::optional<DirectoryFault>& fault) {
                if (!fault) return check_from(index + 1);
                if (!fault->map_responds) return wait_for(name, fault->reason);
                // A failure that outlasts autofs's cache means a wrong name, which the start reports.
                if (has_outlasted_autofs(index)) return check_from(index + 1);
                retry(describe_wait(name, fault->reason));
            }));
    }

    bool has_outlasted_autofs(size_t index) {
        const int64_t now = mono_now();
        return now - map_responds_since_ns_.try_emplace(index, now).first->second >= kAutofsForgetsNs;
    }

    VolumeMonitor& monitor_;
    // By mount, while autofs fails for one of its directories.
    std::map<size_t, int64_t> map_responds_since_ns_;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_host_volumes_hook(TaskControl& control, VolumeMonitor* monitor) {
    if (!monitor || control.context()->task->volume_mounts().empty()) return nullptr;
    return std::make_shared<HostVolumesHook>(control, *monitor);
}

}  // namespace drover::agent
