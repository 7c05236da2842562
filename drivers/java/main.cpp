// SPDX-License-Identifier: Apache-2.0
#include "adopt/adopting_driver.h"
#include "drivers/common/check_command.h"
#include "drivers/java/java_driver.h"

int main(int argc, char** argv) {
    return drover::drivers::serve_bundled<drover::migrate::AdoptingDriver<drover::drivers::JavaDriver>>(argc,
                                                                                                        argv);
}
