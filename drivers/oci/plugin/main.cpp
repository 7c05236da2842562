// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/unpack_command.h"
#include "drivers/oci/plugin/oci_driver.h"
#include "drover/serve.h"

int main(int argc, char** argv) {
    if (const auto code = drover::drivers::images::run_unpack_command(argc, argv)) return *code;
    return drover::sdk::serve<drover::drivers::oci::OciDriver>(argc, argv);
}
