// SPDX-License-Identifier: Apache-2.0
// What the two parts of a sandbox's init share. init.cpp runs the task's command, and init_exec.cpp the
// commands of `alloc exec`. Both run with all signals blocked.
#pragma once
#include <sys/types.h>

#include <cstddef>

#include "base/sys/shim_wire.h"
#include "plugin-sdk/shim/init_wire.h"

namespace drover::shim {

// Returns the spec's strings with this tag and two null pointers, so that one more fits. Null: no memory.
char** spec_strings(SpecReader& spec, Tag tag);

struct CommandStdio {
    int in = 0, out = 1, err = 2;
    bool is_terminal = false;
};
// Starts a command in a new session, with `environ`. Returns once it runs, or returns -1 and sets errno.
pid_t start_command(char** argv, const CommandStdio& stdio);

// Returns a descriptor that is readable after a child has exited.
int open_child_events();
// Reaps the children that have exited. Returns true, and sets `status`, if `command` is among them.
bool reap_children(int events, pid_t command, int* status);

// These block, and return false once the plugin has closed the connection.
bool receive_exactly(int connection, void* data, size_t size);
bool send_frame(int connection, InitFrame frame, const char* bytes = nullptr);

// Runs the command that `request` announces, and relays its input and output until it ends.
void serve_exec(int connection, InitFrame request);

}  // namespace drover::shim
