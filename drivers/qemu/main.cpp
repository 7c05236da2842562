// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/check_command.h"
#include "drivers/qemu/qemu_driver.h"

int main(int argc, char** argv) {
    return drover::drivers::serve_bundled<drover::drivers::QemuDriver>(argc, argv);
}
