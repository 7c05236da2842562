// SPDX-License-Identifier: Apache-2.0
// Keeps a plugin's stdout for the handshake, which a host expects as the first line there.
#pragma once

namespace drover::sdk {

// Returns the descriptor of the original stdout. Descriptor 1 then leads to stderr, which the host logs. In
// a process that a host has launched, it has done so since before the first constructor.
int claim_stdout();

}  // namespace drover::sdk
