// SPDX-License-Identifier: Apache-2.0
// Runs drover-confined (confined/main.cpp) and waits for it to exit.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"
#include "http/canceller.h"

namespace drover::agent {

struct Sandbox {
    std::string program;  // path of drover-confined
    std::string dir;      // working directory, which is writable
    uint32_t user = 0;    // UID to run as; 0 keeps the UID of a non-root agent
    std::vector<std::string> environment;
    int64_t timeout_ns = 0;
    http::Canceller* canceller = nullptr;
    std::vector<std::string> writable;  // other writable files and directories
};

// Runs drover-confined with `input` as its stdin (-1 for /dev/null). If it fails, the error message is taken
// from its output. Any processes that it leaves behind are killed.
Status run_confined(const Sandbox& where, std::vector<std::string> arguments, int input = -1);

}  // namespace drover::agent
