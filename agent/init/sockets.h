// SPDX-License-Identifier: Apache-2.0
// The Unix sockets in the task's secrets directory.
#pragma once
#include "base/fd.h"

namespace drover::init {

// These return a non-blocking socket, which is invalid after an error.
UniqueFd listen_on(const char* file);
UniqueFd connect_to(const char* file);

// Copies between this process's standard streams and a session, until either ends.
int relay_session(const char* file);

}  // namespace drover::init
