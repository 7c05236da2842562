// SPDX-License-Identifier: Apache-2.0
// Container: the files that LXC needs for one task. Their location follows from the task's ID, so a new
// plugin process finds them without any record.
#pragma once
#include <string>
#include <vector>

#include "drover/exec_process.h"
#include "drover/types.h"

namespace lxc {

namespace sdk = drover::sdk;
using drover::Code, drover::Error, drover::Result, drover::Status, drover::make_error;

// LXC's cgroups, below the task's.
inline constexpr char kContainerCgroup[] = "/container";
inline constexpr char kMonitorCgroup[] = "/monitor";

class Container {
 public:
    Container(const std::string& state_dir, const std::string& task_id);

    const std::string& lxcpath() const { return lxcpath_; }
    const std::string& name() const { return name_; }
    std::string dir() const { return lxcpath_ + "/" + name_; }
    std::string file(const char* name) const { return dir() + "/" + name; }

    // Writes the configuration, the helper and the writable layer above `image`. Safe to repeat.
    Status create(const sdk::TaskConfig& task, const std::string& image, const std::string& cgroup) const;
    // Removes whatever exists of the container. Its processes must have exited.
    Status remove() const;
    // Returns the first error that the helper and LXC each logged, or an empty string.
    std::string launch_error() const;

 private:
    Result<std::string> config(const sdk::TaskConfig& task, const std::string& image,
                               const std::string& cgroup) const;

    std::string lxcpath_;
    std::string name_;
};

// Rejects text that could have a special meaning in an LXC configuration or in mount options.
Status check_plain(std::string_view field, std::string_view text);

// Returns the path of the image `name` in `image_dir`.
Result<std::string> find_image(const std::string& image_dir, const std::string& name);

// Resolves "UID", "UID:GID" or a name in the image's /etc/passwd. The default is nobody.
Result<sdk::ProcessUser> find_image_user(const std::string& image, const std::string& user);

// Returns the helper's arguments for the task's devices, directories and volumes.
Result<std::vector<std::string>> attachment_args(const sdk::TaskConfig& task);

}  // namespace lxc
