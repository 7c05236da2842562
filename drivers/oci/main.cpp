// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/check_command.h"
#include "drivers/images/unpack_command.h"
#include "drivers/oci/oci_driver.h"

int main(int argc, char** argv) {
    if (const auto code = drover::drivers::images::run_unpack_command(argc, argv)) return *code;
    return drover::drivers::serve_bundled<drover::drivers::oci::OciDriver>(argc, argv);
}
