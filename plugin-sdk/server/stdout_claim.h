// SPDX-License-Identifier: Apache-2.0
// Keeps a plugin's stdout for the handshake, which a host expects as the first line there.
#pragma once

namespace drover::sdk {

// Returns the descriptor of the original stdout. The first call points descriptor 1 at stderr, which the
// host logs. In a process that a host has launched, that call precedes all constructors.
int claim_stdout();

}  // namespace drover::sdk
