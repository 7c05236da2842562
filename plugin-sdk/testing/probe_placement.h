// SPDX-License-Identifier: Apache-2.0
// Makes a task run the probe. Only a driver's author knows how its config names a command, so the probe takes
// the place of `sleep` in the running task. Private to the suite.
#pragma once
#include <optional>
#include <string>

#include "drover/value.h"

namespace drover::sdk::testing {

enum class SleepUse {
    Command,    // a string of its own
    AfterExec,  // in a script, where it replaces the shell
    InScript,   // in a script whose shell may remain, and then receives the task's signals
};

// Replaces the last word in the strings of `config` that names the program sleep. Returns how the config uses
// it, or nothing if there is none.
std::optional<SleepUse> replace_sleep(Value& config, const std::string& program);
// Replaces sleep's duration. Returns false unless sleep is a string of its own, and exactly one list ends
// with a number.
bool replace_sleep_argument(Value& config, const std::string& argument);

}  // namespace drover::sdk::testing
