// SPDX-License-Identifier: Apache-2.0
// The drover binary: hands argv to the command table. No logic of its own.
#include <revision.h>

#include <csignal>

#include "base/sys/standard_fds.h"
#include "base/version.h"
#include "cli/framework/command.h"
#include "cli/slurm/commands.h"

// Before what other libraries open when they are loaded: it would get these numbers.
__attribute__((constructor(101))) static void open_standard_fds() {
    drover::sys::open_standard_fds();
}

int main(int argc, char** argv) {
    drover::build_revision = DROVER_REVISION;
    std::signal(SIGPIPE, SIG_IGN);
    auto streams = drover::cli::process_streams();
    std::vector<std::string> words(argv + 1, argv + argc);
    if (drover::cli::slurm::is_command(program_invocation_short_name))
        words.insert(words.begin(), {"slurm", program_invocation_short_name});
    return drover::cli::run_command_line(words, streams);
}
