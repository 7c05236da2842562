// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/volumes/host_volumes.h"

#include <future>

#include "agent/allocdir/mounts.h"
#include "base/files.h"
#include "base/log.h"
#include "base/uuid.h"
#include "base/volume_access.h"
#include "model/volume_refusal.h"
#include "model/volumes.h"
#include "ports/cluster_port.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr auto kVolumeRetry = std::chrono::seconds(2);

// Volumes of the mkdir plugin are recorded apart, because they need not be recreated at startup.
VolumePlugins mkdir_records(VolumePlugins plugins) {
    plugins.state_dir += "/mkdir";
    return plugins;
}

// Deletes a volume of the built-in mkdir plugin, or creates it and sets its path.
Status reconcile_mkdir(const VolumePlugins& records, model::HostVolume& volume) {
    const auto& root = records.volumes_dir;
    if (!is_uuid(volume.id()))
        return make_error(Code::InvalidArgument, "volume ID {:?} is not a UUID", volume.id());
    const auto path = join_path(root, volume.id());
    if (volume.state() == model::kVolumeDeleted) {
        DROVER_CHECK(unmount_below(path));
        DROVER_CHECK(remove_tree(path));
        return remove_volume_record(records.state_dir, volume.id());
    }
    DROVER_TRY(const auto wanted, model::mkdir_parameters(volume));
    DROVER_CHECK(make_dirs(root, 0700));
    DROVER_CHECK(make_dirs(path, 0700));
    DROVER_TRY(const auto dir, Directory::open(path));
    volume.set_host_path(path);
    DROVER_CHECK(write_volume_record(records.state_dir, volume));
    return set_volume_permissions(dir, {wanted.mode, Owner{wanted.uid, wanted.gid}});
}

}  // namespace

HostVolumes::HostVolumes(boost::asio::io_context& io, VolumeMonitor& monitor, ports::ClusterPort& cluster,
                         const Identity& identity, const agentconfig::Client& client)
    : strand_(boost::asio::make_strand(io)),
      way_back_(std::make_shared<WayBack>(strand_)),
      monitor_(monitor),
      cluster_(cluster),
      node_id_(identity.node_id),
      secret_id_(identity.secret_id),
      plugins_{.plugin_dir = client.host_volume_plugin_dir(),
               .volumes_dir = client.host_volumes_dir(),
               .state_dir = client.state_dir(),
               .given_up = [this] { return calls_.stopping(); }},
      timer_(strand_) {}

HostVolumes::~HostVolumes() {
    way_back_->close();
}

void HostVolumes::restore(const std::string& boot_id) {
    monitor_.probe_nearest(plugins_.volumes_dir, [this](const Result<ProbedVolume>& probed) {
        const std::lock_guard lock(root_mutex_);
        if (probed) root_at_startup_ = probed->file_system;
    });
    const auto boot_file = plugins_.state_dir + "/volumes-boot-id";
    const bool rebooted = read_file(boot_file).value_or("") != boot_id;
    cluster::VolumeWorkRequest request;
    for (auto& volume : plugins_.recorded()) *request.add_done() = std::move(volume);
    if (!request.done().empty()) {
        busy_ = true;
        const auto done = std::make_shared<std::promise<void>>();
        const auto all = done->get_future();
        perform(std::move(request), [done] { done->set_value(); });
        if (rebooted) all.wait();
    }
    if (const auto written = rebooted ? write_file(boot_file, boot_id) : Status(); !written)
        log::warn("client", "cannot record that host volumes were restored",
                  {{"error", written.error().message()}});
}

std::vector<model::HostVolume> HostVolumes::created() const {
    auto volumes = plugins_.recorded();
    for (auto& volume : mkdir_records(plugins_).recorded()) volumes.push_back(std::move(volume));
    // Older versions kept no record of mkdir volumes. Their namespace is unknown, so no job may use them.
    const auto root = resolve_if_responsive(plugins_.volumes_dir);
    for (const auto& id : list_dir(root.value_or("")).value_or(std::vector<std::string>())) {
        if (!is_uuid(id) || std::ranges::count(volumes, id, &model::HostVolume::id) > 0) continue;
        auto& volume = volumes.emplace_back();
        volume.set_id(id);
        volume.set_namespace_("default");
        volume.set_name("unknown-" + short_id(id));
        volume.set_host_path(join_path(plugins_.volumes_dir, id));
        volume.set_error("found on the node after a restore: register its path to use it");
    }
    for (auto& volume : volumes)
        volume.set_state(
            std::string(volume.error().empty() ? model::kVolumeReady : model::kVolumeUnavailable));
    return volumes;
}

void HostVolumes::sync() {
    run_on(strand_, [weak = weak_from_this()] {
        const auto self = weak.lock();
        if (!self) return;
        self->again_ = true;
        if (!std::exchange(self->busy_, true)) self->send({});
    });
}

void HostVolumes::send(cluster::VolumeWorkRequest request) {
    again_ = false;
    request.set_node_id(node_id_);
    request.set_secret_id(secret_id_);
    const auto monitored = monitor_.dynamic_volumes();
    request.mutable_monitored()->Assign(monitored.begin(), monitored.end());
    ports::call<cluster::VolumeListResponse>(
        cluster_, "Volumes.Work", request,
        [weak = weak_from_this(), way = way_back_, request](Result<cluster::VolumeListResponse> work) {
            way->run([weak, request, work = std::move(work)] {
                if (const auto self = weak.lock()) self->on_response(request, work);
            });
        });
}

void HostVolumes::on_response(const cluster::VolumeWorkRequest& sent,
                              const Result<cluster::VolumeListResponse>& work) {
    if (!work) {
        log::debug("client", "cannot fetch host volume operations", {{"error", work.error().message()}});
        timer_.expires_after(kVolumeRetry);
        return timer_.async_wait([weak = weak_from_this(), sent](const boost::system::error_code& aborted) {
            if (const auto self = weak.lock(); self && !aborted) self->send(sent);
        });
    }
    if (work->volumes().empty()) {
        busy_ = again_;
        if (busy_) send({});
        return;
    }
    cluster::VolumeWorkRequest request;
    *request.mutable_done() = work->volumes();
    perform(std::move(request), [] {});
}

void HostVolumes::perform(cluster::VolumeWorkRequest request, std::function<void()> done) {
    const auto all = std::make_shared<cluster::VolumeWorkRequest>(std::move(request));
    const auto left = std::make_shared<std::atomic<int>>(all->done_size());
    for (const auto& volume : all->done())  // first, because it may be inside another that is being deleted
        if (volume.plugin_id().empty() && volume.state() == model::kVolumeDeleted)
            monitor_.forget(volume.id());
    for (auto& each : *all->mutable_done()) {
        const auto on_done = [weak = weak_from_this(), way = way_back_, all, left, done,
                              volume = &each](const Status& status) {
            volume->set_error(status ? "" : status.error().message());
            if (--*left > 0) return;
            done();
            way->run([weak, all] {
                if (const auto self = weak.lock()) self->send(*all);
            });
        };
        check_and_reconcile(each, on_done);
    }
}

// Nothing is created or deleted on a file system that hangs, or on the bare mount point of a missing one.
void HostVolumes::check_and_reconcile(model::HostVolume& volume,
                                      const std::function<void(const Status&)>& done) {
    if (volume.plugin_id().empty()) return reconcile(volume, done);
    const bool is_mkdir = volume.plugin_id() == model::kMkdirPlugin;
    // An external plugin may be able to repair or remove its own mount.
    const auto path = is_mkdir ? join_path(plugins_.volumes_dir, volume.id()) : plugins_.volumes_dir;
    monitor_.probe_nearest(path, [this, &volume, done, is_mkdir, path](const Result<ProbedVolume>& probed) {
        const auto states = monitor_.states();
        const std::lock_guard lock(root_mutex_);
        Status safe = probed ? check_volume_root(states, plugins_.volumes_dir, volume.id(),
                                                 probed->file_system, root_at_startup_)
                             : Status(probed.error());
        if (safe && is_mkdir && volume.state() == model::kVolumeDeleted)
            safe = check_contains_no_volume(states, volume.id(), path);
        if (safe) return calls_.run([this, &volume, done] { reconcile(volume, done); });
        const bool is_restore = volume.modify_index() == 0;  // the monitor reports the outage while it lasts
        done(is_restore && states.contains(volume.id()) ? Status()
                                                        : std::move(safe).context(model::kVolumeUnchanged));
    });
}

// A volume without a plugin was registered, and only has to exist.
void HostVolumes::reconcile(model::HostVolume& volume, const std::function<void(const Status&)>& done) {
    const bool is_registered = volume.plugin_id().empty(),
               is_deleted = volume.state() == model::kVolumeDeleted;
    Status status;
    if (volume.plugin_id() == model::kMkdirPlugin)
        status = reconcile_mkdir(mkdir_records(plugins_), volume);
    else if (!is_registered)
        status = plugins_.reconcile(volume);
    if (status && is_deleted) monitor_.forget(volume.id());
    if (!status || is_deleted) return done(status);
    monitor_.accept(volume.id(), volume.host_path(),
                    [is_registered, done, path = volume.host_path()](const auto& probed) {
                        if (!is_registered || (probed && probed->is_directory)) return done({});
                        done(probed ? make_error(Code::FailedPrecondition, "{} is not a directory", path)
                                    : probed.error());
                    });
}

}  // namespace drover::agent
