// SPDX-License-Identifier: Apache-2.0
#include <cstdio>
#include <cstring>

#include "adopt/helper/commands.h"

int main(int argc, char** argv) {
    if (argc >= 8 && std::strcmp(argv[1], "enter") == 0) return drover::migrate::enter_task(argv + 2);
    if (argc == 2 && std::strcmp(argv[1], "relay") == 0) return drover::migrate::relay_logs();
    std::fputs("drover-adopt is an internal program of the drover agent; see `drover migrate node`.\n",
               stderr);
    return 2;
}
