// SPDX-License-Identifier: Apache-2.0
// The sandboxed process that unpacks a layer. It is a mode of the plugin's own executable, so that the plugin
// remains a single file. It decompresses descriptor 3 and prints the SHA-256 of the result.
//
//   PLUGIN unpack digest DIR           does nothing else
//   PLUGIN unpack file DIR             saves the result as DIR/file
//   PLUGIN unpack layer DIR LOWER...   applies it on top of these layers, which fills writable_layer(DIR)
//   PLUGIN unpack alone DIR            fills it without them, and saves a journal as DIR/file; see layer.h
//
// DIR is an empty directory. While the input has an exclusive flock, the process waits for it to grow.
// After `alone`, `PLUGIN unpack whiteouts DIR LOWER...` applies the journal on descriptor 3.
#pragma once
#include <optional>

namespace drover::drivers::images {

// The exit code for ENOSPC. The error text cannot be trusted, because it quotes the image.
constexpr int kDiskFullExitCode = 3;

// Runs the command if the arguments name it, and otherwise returns nullopt. The result is an exit code. Every
// program that has a Store calls this first in main().
std::optional<int> run_unpack_command(int argc, char** argv);

}  // namespace drover::drivers::images
