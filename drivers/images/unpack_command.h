// SPDX-License-Identifier: Apache-2.0
// The sandboxed process that unpacks a layer. It is a mode of the plugin's own executable, so that the plugin
// remains a single file.
#pragma once
#include <optional>

namespace drover::drivers::images {

// Unpacks a layer and returns the exit code, if the arguments ask for that. Every program that has a Store
// calls this first in main().
std::optional<int> run_unpack_command(int argc, char** argv);

}  // namespace drover::drivers::images
