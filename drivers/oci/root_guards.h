// SPDX-License-Identifier: Apache-2.0
// Keeps host files out of a container's root: those of the agent, and those that a task links to.
#pragma once
#include "drivers/oci/bundle.h"

namespace drover::drivers::oci {

// Returns where the task would find the `hidden` host paths in its root. Volumes are not searched: the
// operator grants them explicitly.
std::vector<std::string> paths_to_mask(const Bundle& bundle, const HostView& host,
                                       const std::vector<std::string>& hidden);

// Replaces the mount sources from an image in the allocation with PinnedFiles in `dir`.
Status pin_task_image(const HostView& host, const std::string& dir, Bundle& bundle);

}  // namespace drover::drivers::oci
