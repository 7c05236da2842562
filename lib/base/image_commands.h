// SPDX-License-Identifier: Apache-2.0
// The commands with which the agent manages the oci driver's images. They use the plugin protocol's exec
// calls, with a reserved task ID.
//
// ExecTask, with JSON on stdout:
//   list [private]   the images; those that belong to one task's credentials are named only with `private`
//   remove IMAGE     prints nothing
//   stats            the metrics, from memory
// ExecTaskStreaming, with lines of progress on stdout, and an error on stderr with exit code 1:
//   pull IMAGE
//   import NAME      reads the archive from stdin; an empty NAME selects the names in the archive
#pragma once

namespace drover {

inline constexpr char kImageCommandsId[] = "images";  // a task's ID always contains slashes

}  // namespace drover
