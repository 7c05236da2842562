// SPDX-License-Identifier: Apache-2.0
// Implements ImageStore and the mount functions of drover/image.h.
#include <fcntl.h>

#include <cerrno>
#include <condition_variable>
#include <mutex>
#include <thread>

#include "base/files.h"
#include "drivers/common/alloc_paths.h"
#include "drivers/images/store.h"
#include "drivers/images/unpack_command.h"
#include "drover/call.h"
#include "drover/image.h"

namespace drover::sdk {
namespace {

namespace images = drivers::images;

ContainerImage to_container_image(images::Image image) {
    images::ImageConfig& config = image.config;
    return {.id = std::move(image.id),
            .layers = std::move(image.layers),
            .user = std::move(config.user),
            .working_dir = std::move(config.working_dir),
            .stop_signal = std::move(config.stop_signal),
            .entrypoint = std::move(config.entrypoint),
            .cmd = std::move(config.cmd),
            .env = std::move(config.env),
            .volumes = std::move(config.volumes),
            .exposed_ports = std::move(config.exposed_ports),
            .labels = std::move(config.labels)};
}

// A call that ran out of time may succeed when it is repeated.
Status check_image_call(const Call& call) {
    Status status = call.check();
    if (status || status.error().code() == Code::Cancelled) return status;
    return std::move(status).error().with_retry(Retry::Yes);
}

}  // namespace

struct ImageStore::Impl {
    Impl(std::string dir, ImageSettings chosen, std::function<void(TaskEvent)> emit)
        : state_dir(std::move(dir)), settings(std::move(chosen)), emit_event(std::move(emit)) {}

    void run_collector(const std::stop_token& stop) {
        for (std::unique_lock lock(mutex); !stop.stop_requested();) {
            collection_requested = false;
            lock.unlock();
            const std::chrono::nanoseconds pause(store.collect(settings).value_or(kHour));
            lock.lock();
            wakeup.wait_for(lock, stop, pause, [&] { return collection_requested; });
        }
    }

    const std::string state_dir;
    const ImageSettings settings;
    const std::function<void(TaskEvent)> emit_event;
    images::Store store{images::store_dir(state_dir, settings.data_root), program_invocation_short_name};

    std::mutex mutex;  // guards the members below
    bool collection_requested = false;
    std::condition_variable_any wakeup;
    std::jthread collector;
};

ImageStore::ImageStore(std::string state_dir, ImageSettings settings,
                       std::function<void(TaskEvent)> emit_event)
    : impl_(std::make_unique<Impl>(std::move(state_dir), std::move(settings), std::move(emit_event))) {}

ImageStore::~ImageStore() = default;

Status ImageStore::check() const {
    return images::check_data_root(impl_->state_dir, impl_->settings.data_root);
}

void ImageStore::collect() {
    if (!impl_->store.has_been_used()) return;
    const std::lock_guard lock(impl_->mutex);
    if (!impl_->collector.joinable())
        impl_->collector =
            std::jthread([impl = impl_.get()](const std::stop_token& stop) { impl->run_collector(stop); });
    impl_->collection_requested = true;
    impl_->wakeup.notify_one();
}

Result<ContainerImage> ImageStore::acquire(const TaskConfig& task, const ImageRequest& request,
                                           const std::string& holder_dir) {
    // Other processes check whether the directory exists.
    if (!holder_dir.empty() && (!holder_dir.starts_with('/') || !path_exists(holder_dir)))
        return make_error(Code::InvalidArgument, "holder_dir: expected an existing absolute path, found {:?}",
                          holder_dir);
    if (holder_dir.empty() && !request.load.empty())
        return Error(Code::InvalidArgument,
                     "load: cannot be prefetched, because the archive arrives with the allocation");
    DROVER_CHECK(check());

    const Call call = current_call();
    images::Request pull{.holder = task.id, .holder_dir = holder_dir};
    pull.cancelled = [&] { return !call.check(); };
    if (impl_->emit_event)
        pull.report = [&](const std::string& message, const StringMap& annotations) {
            impl_->emit_event({task.id, task.alloc_id, task.name, 0, message, annotations});
        };
    UniqueFd archive;
    if (!request.load.empty()) {
        DROVER_TRY(const auto file, drivers::find_archive(task, request.load));
        DROVER_TRY(archive, file.open(O_RDONLY).context("load"));
        pull.archive_fd = archive.get();
    }
    auto image = impl_->store.acquire(pull, request, impl_->settings);
    collect();
    if (image) return to_container_image(std::move(*image));
    if (image.error().code() == Code::Cancelled)
        DROVER_CHECK(check_image_call(call).context("pull " + request.image));
    return std::move(image).error();
}

void ImageStore::release(const std::string& task_id) {
    impl_->store.release(task_id);
    collect();
}

Result<std::string> ImageStore::derived_file(const ContainerImage& image, const std::string& kind,
                                             const std::function<Status(const std::string& path)>& build) {
    const auto check_wanted = [call = current_call()] { return check_image_call(call); };
    return impl_->store.derived_file({image.id, kind, build, check_wanted}, impl_->settings);
}

Result<std::string> mount_image(const ContainerImage& image, const std::string& dir) {
    return images::mount_root({.layers = image.layers}, dir);
}

Status unmount_image(const std::string& dir) {
    return images::unmount_root(dir);
}

std::optional<int> run_image_helper(int argc, char** argv) {
    return images::run_unpack_command(argc, argv);
}

}  // namespace drover::sdk
