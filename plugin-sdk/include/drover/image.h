// SPDX-License-Identifier: Apache-2.0
// Turns a container image reference into a root directory. Part of the optional component Drover::Images.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "drover/config.h"
#include "drover/types.h"

namespace drover::sdk {

// A task's credentials for a registry.
struct RegistryLogin {
    std::string username, password, email, server_address;
};

// The part of a task's config that selects its image. The keys are those of the oci driver.
struct ImageRequest {
    std::string image;
    std::optional<RegistryLogin> auth;
    bool auth_soft_fail = false;
    bool force_pull = false;
    std::string load;  // an archive in the task's local/ directory, to use instead of a registry
    std::optional<int64_t> pull_timeout_ns;  // overrides ImageSettings::pull_timeout_ns
};

// The part of a plugin's config that applies to all images. The keys are those of the oci driver.
struct ImageSettings {
    std::string auth_config;  // the path of a config.json
    std::string auth_helper;  // NAME of a program docker-credential-NAME
    std::string data_root;    // empty: the store is in the state directory
    bool collect_unused = true;
    int64_t collection_delay_ns = 180'000'000'000;
    int64_t pull_timeout_ns = 300'000'000'000;
    int64_t pull_activity_timeout_ns = 120'000'000'000;
};

// Adds the keys image, auth, auth_soft_fail, force_pull, load and image_pull_timeout to a task's schema. A
// key that `own` already has is left as it is.
HclSpec with_image_request(HclSpec own);
// Reads those keys from TaskConfig::msgpack_driver_config, and ignores all others.
Result<ImageRequest> decode_image_request(std::string_view msgpack);
// Returns the names of those keys, for Capabilities::prefetch_keys.
std::vector<std::string> image_request_keys();

// Adds the keys auth, gc, data_root, image_pull_timeout and pull_activity_timeout to a plugin's schema.
HclSpec with_image_settings(HclSpec own);
// Reads those keys from the argument of Driver::set_config(), and ignores all others.
Result<ImageSettings> decode_image_settings(std::string_view msgpack);

// An unpacked image. Everything but `id` and `layers` comes from the image, and is untrusted.
struct ContainerImage {
    std::string id;                   // "sha256:...", the digest of its configuration
    std::vector<std::string> layers;  // directories in overlayfs format, lowest first
    std::string user, working_dir, stop_signal;
    std::vector<std::string> entrypoint, cmd;
    std::vector<std::string> env;  // "NAME=value"
    std::vector<std::string> volumes, exposed_ports;
    StringMap labels;
};

// Pulls, verifies, caches and collects images. Drivers with the same state directory or `data_root` share
// their images. All functions are thread-safe and may block, and the process may be killed at any time.
class ImageStore {
 public:
    // Does no I/O. `emit_event` is DriverContext::emit_event, which receives the progress of pulls.
    ImageStore(std::string state_dir, ImageSettings settings, std::function<void(TaskEvent)> emit_event);
    ~ImageStore();

    // Returns the reason why no image can be stored, such as a `data_root` whose disk is not mounted.
    Status check() const;
    // Starts to collect unused images in the background, as acquire() and release() do. Call it from
    // fingerprint(), for the images that an earlier process left.
    void collect();

    // Returns the task's image, after pulling it if necessary; current_call() cancels the pull. The image is
    // held, across restarts, until release() or until the existing directory `holder_dir` is deleted. For a
    // prefetch, pass no directory: the hold then lasts 15 minutes, and `load` is refused. Transient errors
    // have Retry::Yes. A hold may remain after an error.
    Result<ContainerImage> acquire(const TaskConfig& task, const ImageRequest& request,
                                   const std::string& holder_dir);
    // Ends the task's hold, if it has one. Unused images are collected in the background.
    void release(const std::string& task_id);

    // Returns the path of a file derived from a held image, such as a disk image. If it does not exist,
    // `build` is called to write it at a temporary path, once for all concurrent callers. The file is deleted
    // with the image. `kind` is a file name that identifies the format and its version.
    Result<std::string> derived_file(const ContainerImage& image, const std::string& kind,
                                     const std::function<Status(const std::string& path)>& build);

 private:
    struct Impl;
    std::unique_ptr<Impl> impl_;
};

// Mounts the image with an empty writable layer below `dir`, and returns the path of its root. `dir` must be
// closed to other users, because images contain setuid programs.
Result<std::string> mount_image(const ContainerImage& image, const std::string& dir);
// Unmounts that root and deletes the writable layer. Succeeds if there is neither.
Status unmount_image(const std::string& dir);

// Runs the sandboxed unpacker, which is a mode of the plugin's own executable, and returns its exit code.
// Returns nullopt for any other arguments. A plugin that has an ImageStore calls this first in main().
std::optional<int> run_image_helper(int argc, char** argv);

}  // namespace drover::sdk
