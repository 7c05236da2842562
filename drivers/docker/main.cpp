// SPDX-License-Identifier: Apache-2.0
#include "base/sys/open_files.h"
#include "drivers/common/check_command.h"
#include "drivers/docker/docker_driver.h"

int main(int argc, char** argv) {
    drover::sys::raise_open_files();  // for the tasks' logs
    return drover::drivers::serve_bundled<drover::drivers::DockerDriver>(argc, argv);
}
