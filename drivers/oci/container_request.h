// SPDX-License-Identifier: Apache-2.0
// The steps from a task to an OCI bundle. container_spec() checks the task's permissions; the
// functions here do the part of Docker's daemon.
#pragma once
#include <array>

#include "drivers/bundle/bundle.h"
#include "drivers/container/container_spec.h"
#include "drivers/images/image.h"
#include "drivers/oci/image_volumes.h"
#include "drivers/oci/oci_config.h"

namespace drover::drivers::oci {

inline constexpr std::array kTaskRuntimes{"nvidia", "runc"};  // the values of a task's `runtime`

struct ContainerRequest {
    sdk::TaskConfig task;
    DockerTaskConfig config;
    ContainerSpec spec;

    bool joins_group_network() const {
        return config.network_mode.empty() && task.network_isolation && !task.network_isolation->path.empty();
    }
};

// Creates no files unless `pins` is set; see ContainerFacts.
Result<ContainerRequest> container_request(const sdk::TaskConfig& task, const DockerPluginConfig& plugin,
                                           int64_t cores, PinnedFiles* pins = nullptr);
cgroup::Limits container_limits(const ContainerRequest& request);
std::string node_hostname();
// Returns the path of the program for `init = true`.
std::optional<std::string> find_init_program();

// Call the following in this order. `dir` is the bundle's directory.

// Sets the capabilities, seccomp profile, namespaces, host name, rlimits and devices.
Status set_isolation(const ContainerRequest& request, Bundle& bundle);
// Replaces what the image, mounted at `path`, has at the runtime's mount points, like Docker's init layer.
// runc writes there before it changes its root, so a symlink would lead it to the host's files.
Status prepare_image_root(const std::string& path, Owner root_user);
// Sets the user, command line, environment and working directory. The image must be mounted at bundle.root.
Status set_process(const ContainerRequest& request, const images::ImageConfig& image, Bundle& bundle);
// Creates or joins a network, and writes the hosts, hostname and resolv.conf files. Returns the task's
// address if it has a network of its own.
Result<std::string> set_network(const ContainerRequest& request, const OciPluginConfig& plugin,
                                const std::string& dir, Bundle& bundle);
// Adds the task's mounts, and the image's volumes. Anonymous volumes go into the writable directory.
Status set_mounts(const ContainerRequest& request, const images::ImageConfig& image, const std::string& dir,
                  const VolumeStore& store, const PinnedFiles& pins, Bundle& bundle);

}  // namespace drover::drivers::oci
