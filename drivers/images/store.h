// SPDX-License-Identifier: Apache-2.0
// Store: pulls, unpacks, caches and collects container images. All methods block and are thread-safe. Several
// processes may share a directory, and any of them may be killed at any time.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/clock.h"
#include "drivers/images/derived.h"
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
    // Called after each pull from a registry that this request has made itself, unless it was cancelled.
    std::function<void(bool succeeded)> count_pull = [](bool) {};
};

struct StoredImage {
    std::string name;  // without a tag, or empty, if version 0.2 stored the image
    std::string id, digest;
    uint64_t bytes = 0;  // includes derived files, and the layers that it shares with other images
    int64_t last_used_unix_ns = 0;
    bool in_use = false, pinned = false, imported = false;
    bool is_private = false;  // usable only with one task's credentials or `load` archive
};

struct StoreUsage {
    uint64_t images = 0, bytes = 0;
};

// Returns the next piece of an archive, or an empty string at its end.
using ReadArchive = std::function<Result<std::string>()>;

// Returns the directory of the store that all drivers with this state directory or `data_root` share.
std::string store_dir(const std::string& state_dir, const std::string& data_root);
// Checks that a non-empty `data_root` is mounted, to keep images off the agent's disk while it is not.
Status check_data_root(const std::string& state_dir, const std::string& data_root);
// Returns the key of the record for an image that was pulled with the plugin's credentials.
std::string public_record_key(const ImageRef& image, const sdk::ImageSettings& plugin);

class Store {
 public:
    explicit Store(std::string dir, std::string user = kOciUser);  // does no I/O; see Retention::user

    // Returns the task's image, after pulling or loading it if necessary. Errors have Retry::Yes if they are
    // transient. A hold may remain after an error.
    Result<Image> acquire(const Request& request, const sdk::ImageRequest& task,
                          const sdk::ImageSettings& plugin);
    // Ends a hold, if there is one. Call unmount_root() first.
    void release(const std::string& holder);
    Result<std::string> derived_file(const Derivation& wanted, const sdk::ImageSettings& plugin);

    // These two pin their images, which then stay until remove(). They need no holder in the request.
    // Pulls an image with the plugin's credentials. It replaces an imported image of that name.
    Status pull_and_pin(Request request, const std::string& image, const sdk::ImageSettings& plugin);
    // Stores the images of an archive under their own names, or its only image under `name`.
    Status import_archive(Request request, const ReadArchive& read, const std::string& name,
                          const sdk::ImageSettings& plugin);

    Result<std::vector<StoredImage>> list(const sdk::ImageSettings& plugin) const;
    StoreUsage usage() const;
    // Removes all images with this name or ID prefix, or none if one is in use. collect() frees their space.
    Status remove(const std::string& name_or_id);

    // Returns whether this user has ever acquired an image here, or collected any.
    bool has_been_used() const;
    // Deletes leftovers of interrupted pulls, and unused images that are older than `gc.image_delay` or whose
    // space is needed. Returns the nanoseconds until the next call is due, or nullopt if none is before the
    // next acquire() or release().
    std::optional<int64_t> collect(const sdk::ImageSettings& plugin);

 private:
    Retention retention(const sdk::ImageSettings& plugin) const;

    const std::string dir_, user_;
};

}  // namespace drover::drivers::images
