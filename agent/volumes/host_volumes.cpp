// SPDX-License-Identifier: Apache-2.0
#include "agent/volumes/host_volumes.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <boost/asio/thread_pool.hpp>

#include "agent/allocdir/beneath.h"
#include "agent/allocdir/mounts.h"
#include "base/files.h"
#include "base/log.h"
#include "base/uuid.h"
#include "model/volumes.h"
#include "ports/cluster_port.h"

namespace drover::agent {
namespace {

constexpr auto kVolumeRetry = std::chrono::seconds(2);

// Sets the volume's path.
Status tend_volume(const std::string& root, model::HostVolume& volume) {
    if (volume.plugin_id().empty()) {
        struct stat found {};
        if (::stat(volume.host_path().c_str(), &found) != 0) return Error::from_errno(volume.host_path());
        return S_ISDIR(found.st_mode)
                   ? Status()
                   : make_error(Code::FailedPrecondition, "{} is no directory", volume.host_path());
    }
    if (!is_uuid(volume.id()))
        return make_error(Code::InvalidArgument, "the volume's id {:?} is no UUID", volume.id());
    const auto path = join_path(root, volume.id());
    if (volume.state() == model::kVolumeDeleted) {
        DROVER_CHECK(unmount_below(path));
        return remove_tree(path);
    }
    DROVER_TRY(const auto wanted, model::mkdir_parameters(volume));
    DROVER_CHECK(make_dirs(root, 0700));
    DROVER_CHECK(make_dirs(path, 0700));
    const UniqueFd dir(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (!dir) return Error::from_errno("open " + path);
    volume.set_host_path(path);
    return give(dir, {wanted.uid, wanted.gid}, wanted.mode, path);
}

}  // namespace

HostVolumes::HostVolumes(boost::asio::io_context& io, boost::asio::thread_pool& pool,
                         ports::ClusterPort& cluster, const Identity& identity, std::string root)
    : strand_(boost::asio::make_strand(io)),
      way_back_(std::make_shared<WayBack>(strand_)),
      pool_(pool),
      cluster_(cluster),
      node_id_(identity.node_id),
      secret_id_(identity.secret_id),
      root_(std::move(root)),
      timer_(strand_) {}

HostVolumes::~HostVolumes() {
    way_back_->close();
}

void HostVolumes::look() {
    run_on(strand_, [weak = weak_from_this()] {
        const auto self = weak.lock();
        if (!self) return;
        self->again_ = true;
        if (!std::exchange(self->busy_, true)) self->ask({});
    });
}

void HostVolumes::ask(cluster::VolumeWorkRequest request) {
    again_ = false;
    request.set_node_id(node_id_);
    request.set_secret_id(secret_id_);
    ports::call<cluster::VolumeListResponse>(
        cluster_, "Volumes.Work", std::move(request),
        [weak = weak_from_this(), way = way_back_](Result<cluster::VolumeListResponse> work) {
            way->run([weak, work = std::move(work)] {
                if (const auto self = weak.lock()) self->answered(work);
            });
        });
}

void HostVolumes::answered(const Result<cluster::VolumeListResponse>& work) {
    if (!work) {
        log::debug("client", "cannot ask for volumes", {{"error", work.error().message()}});
        timer_.expires_after(kVolumeRetry);
        return timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
            if (const auto self = weak.lock(); self && !aborted) self->ask({});
        });
    }
    if (work->volumes().empty()) {
        busy_ = again_;
        if (busy_) ask({});
        return;
    }
    run_on(pool_, [weak = weak_from_this(), way = way_back_, root = root_, volumes = work->volumes()] {
        cluster::VolumeWorkRequest request;
        *request.mutable_done() = volumes;
        for (auto& volume : *request.mutable_done())
            if (const auto done = tend_volume(root, volume); !done) volume.set_error(done.error().message());
        way->run([weak, request] {
            if (const auto self = weak.lock()) self->ask(request);
        });
    });
}

}  // namespace drover::agent
