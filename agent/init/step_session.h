// SPDX-License-Identifier: Apache-2.0
// The session of a step that was started from outside its job. A process of its own keeps it, so that the
// step outlives the exec that started it.
#pragma once
#include <string>

namespace drover::init {

// Relays the session. `start` is empty, or "terminal" or "pipes" and a command. It creates the session if
// that does not exist, and the command starts once a viewer has answered, so a repeated call is harmless.
int attach_to_step(const std::string& name, char** start);
int cancel_step(const std::string& name);

}  // namespace drover::init
