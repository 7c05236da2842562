// SPDX-License-Identifier: Apache-2.0
#include "adopt/adopting_driver.h"
#include "drivers/raw_exec/raw_exec_driver.h"
#include "drover/serve.h"

int main(int argc, char** argv) {
    return drover::sdk::serve<drover::migrate::AdoptingDriver<drover::drivers::RawExecDriver>>(argc, argv);
}
