// SPDX-License-Identifier: Apache-2.0
// ImageStore: brings images to the machine and takes them away again. Several tasks that want the same image
// share one pull. An image that this driver brought (and only such a one) is removed when no task has used it
// for a while.
//
// Crash: what was brought is kept as files in `dir`, one for each reference, written before the pull: one
// that a crash left unused is found and removed after the usual delay. Thread-safe.
#pragma once
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "base/image_ref.h"
#include "drivers/container/docker_config.h"
#include "drivers/docker/engine.h"
#include "drover/types.h"

namespace drover::drivers {

class ImageStore {
 public:
    // Says something to the people who watch the task. Called on other threads too, and kept for a moment longer than
    // the call that it was given to.
    using Tell = std::function<void(const std::string& message, const StringMap& annotations)>;

    ImageStore(Engine& engine, std::string dir) : engine_(engine), dir_(std::move(dir)) {}

    // The image's id, the task counted among its users until release(). Pulls or loads as the task says.
    Result<std::string> acquire(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                                const DockerPluginConfig& plugin, const Tell& tell);
    // Like acquire(), but keeps the image only until a task uses it, or for a limited time.
    Status prefetch(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                    const DockerPluginConfig& plugin, const Tell& tell);
    // The task is not to start after all: its acquire() ends at once, and the pull with it unless others wait for that.
    void give_up(const std::string& task_id);
    // A task that was found running uses this image.
    void adopt(const std::string& task_id, const std::string& image_id);
    void release(const std::string& task_id, const DockerPluginConfig& plugin);

    // Removes what is due; when to come again (monotonic), kForever when nothing waits. Blocks.
    int64_t collect(const DockerPluginConfig& plugin);

 private:
    struct Pull;
    struct Arrival;
    // The image's id if it is here, the task then counted among its users.
    Result<std::string> use(const std::string& reference, const std::string& task_id);
    Status load(const sdk::TaskConfig& task, const DockerTaskConfig& config, const DockerPluginConfig& plugin);
    Status share_pull(const std::string& task_id, const ImageRef& image, const DockerTaskConfig& config,
                      const DockerPluginConfig& plugin, const Tell& tell);
    Status pull(const ImageRef& image, const DockerTaskConfig& config, const DockerPluginConfig& plugin,
                const Tell& tell, http::Canceller& canceller);
    std::string record_path(const std::string& reference) const;
    void remember(const std::string& reference);
    bool has_our_container(const std::string& image_id);
    // Removes the image that this reference leads to, if it is time; when to come again.
    int64_t collect_one(const std::string& reference, int64_t delay_ns);

    Engine& engine_;
    const std::string dir_;
    std::mutex mutex_;                                    // of all below
    std::map<std::string, std::shared_ptr<Pull>> pulls_;  // in progress, by image and credentials
    std::set<std::string> given_up_;                      // task ids, until release()
    std::multiset<std::string> arriving_;                 // references
    std::map<std::string, std::set<std::string>> users_;  // image id -> task ids
    std::map<std::string, int64_t> unused_since_;         // image id -> when it was first seen without users
    std::map<std::string, int64_t> kept_until_;           // image id -> when its prefetch expires
    int64_t collect_at_ = 0;
    std::string removing_;  // an image id; who has found that image waits and looks again
    uint64_t removals_ = 0;
    std::condition_variable removed_;
};

}  // namespace drover::drivers
