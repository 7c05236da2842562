// SPDX-License-Identifier: Apache-2.0
// Runs a helper program to its end (runc delete, a CNI plugin): no shell, a deadline, its output kept within
// bounds. Never for tasks: those are started through the shim.
#pragma once
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace drover {

constexpr size_t kCommandOutputMax = 1 << 20;

struct CommandOptions {
    int64_t timeout_ns = 0;
    std::string_view input = {};                            // its stdin; empty: /dev/null
    const std::vector<std::string>* environment = nullptr;  // "K=V"; null: this process's own
    int inherited_fd = -1;  // the program has it as descriptor 3: a lock it holds as long as it runs
    int64_t grace_ns = 0;   // above 0: who must end gets SIGTERM first, and so much time
    int death_signal = 0;   // it gets this when the calling thread ends
    std::function<bool()> given_up = {};  // asked ten times a second; true: it is ended, Cancelled
};

struct CommandOutput {
    int exit_code = 0;  // 128 + signal when one ended it
    std::string output;
    std::string error_output;  // of each the first kCommandOutputMax bytes
    std::string both() const { return output + error_output; }
};

// argv[0] is an absolute path. DeadlineExceeded: it, or one that it left with its outputs, did not end; its
// session was killed, and is abandoned if the kernel cannot end it. Blocks. Any thread.
Result<CommandOutput> run_command(const std::vector<std::string>& argv, const CommandOptions& options);

}  // namespace drover
