// SPDX-License-Identifier: Apache-2.0
// Store: pulls, unpacks, caches and collects container images. All methods block and are thread-safe. Several
// processes may share a directory, and any of them may be killed at any time.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/clock.h"
#include "drivers/images/image.h"
#include "drivers/images/registry_auth.h"
#include "drivers/images/skopeo.h"

namespace drover::drivers::images {

struct Request {
    std::string holder;  // the task's ID
    // An existing directory. The image is held, across restarts, until release() or until this directory is
    // deleted. If empty, as for a prefetch, the image is held for kPrefetchHoldNs.
    std::string holder_dir;
    int archive_fd = -1;  // the open file that the task's `load` names
    // Emits a task event. Both functions are called only during acquire(), on its thread.
    std::function<void(const std::string& message, const std::map<std::string, std::string>& annotations)>
        report = [](const auto&, const auto&) {};
    std::function<bool()> cancelled = [] { return false; };  // polled ten times a second
};

class Store {
 public:
    explicit Store(std::string dir);  // does no I/O

    // Returns the task's image, after pulling or loading it if necessary. Errors have Retry::Yes if they are
    // transient. A hold may remain after an error.
    Result<Image> acquire(const Request& request, const DockerTaskConfig& task,
                          const DockerPluginConfig& plugin);
    // Ends a hold, if there is one. Call unmount_root() first.
    void release(const std::string& holder);

    // Deletes leftovers of interrupted pulls, and unused images that are older than `gc.image_delay` or whose
    // space is needed. Returns the nanoseconds until the next call is due, or nullopt if none is before the
    // next acquire() or release().
    std::optional<int64_t> collect(const DockerPluginConfig& plugin);

 private:
    const std::string dir_;
};

}  // namespace drover::drivers::images
