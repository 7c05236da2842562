// SPDX-License-Identifier: Apache-2.0
// The files in a bundle's directory, which is in the driver's state directory and out of every job's reach.
#pragma once
#include "drivers/oci/bundle.h"

namespace drover::drivers::oci {

// Writes config.json, or a link to `secret` with the content there if that is not empty.
Status write_config(const std::string& dir, const std::string& secret, const Bundle& bundle);

// Mounts a generated file over the root's /etc/<name>.
Status add_etc_file(const std::string& dir, const std::string& name, const std::string& text, Bundle& bundle);

// Fails if the directory's file system cannot hold overlay layers.
Status check_layers(const std::string& dir);

// The last error in a runtime's JSON log; empty when there is none.
std::string last_error(const std::string& path);

}  // namespace drover::drivers::oci
