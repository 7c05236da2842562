// SPDX-License-Identifier: Apache-2.0
// Gives a command its files and environment. Errors end the process.
#pragma once
#include "base/sys/init_wire.h"

namespace drover::init {

std::string secrets_path(const char* file);
// Prints `what` with errno's text, and exits with 125.
[[noreturn]] void fail(const std::string& what);
void open_streams(Entries& settings);
// A bare name is looked up in the task's local directory, and then on the PATH.
[[noreturn]] void exec_command(char** argv);

}  // namespace drover::init
