// SPDX-License-Identifier: Apache-2.0
// Tests that the agent's directories can be written.
#pragma once
#include <string>
#include <vector>

namespace drover::agent {

// Writes and syncs a temporary file in each directory that exists. Returns the first error, or "". A full
// disk is no error, because it has a condition of its own. Blocks.
std::string try_writing(const std::vector<std::string>& directories);

}  // namespace drover::agent
