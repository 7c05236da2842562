// SPDX-License-Identifier: Apache-2.0
// The main() of a bundled driver, with the command in check_protocol.h.
#pragma once
#include "drivers/common/check_protocol.h"
#include "drover/serve.h"

namespace drover::drivers {

// Returns the exit status.
int run_check_command(sdk::Driver& driver, const std::function<Status(const sdk::TaskConfig&)>& check);

// D::check_start(task) applies the checks of start_task() that need no download, daemon or driver state.
template <class D>
int serve_bundled(int argc, char** argv) {
    if (argc != 2 || std::string_view(argv[1]) != kCheckTasksCommand) return sdk::serve<D>(argc, argv);
    D driver;
    return run_check_command(driver, [&](const sdk::TaskConfig& task) { return driver.check_start(task); });
}

}  // namespace drover::drivers
