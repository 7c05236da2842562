// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/shim/failpoint.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

namespace drover::shim {

const char* failpoint_armed = nullptr;
pid_t failpoint_shim = 0;

void arm_failpoint() { failpoint_armed = ::getenv("DROVER_SHIM_FAILPOINT"); }

void failpoint_hit(const char* name) {
    const size_t size = ::strlen(name);
    if (::strncmp(failpoint_armed, name, size) != 0 || failpoint_armed[size] != ':') return;
    if (::unlink(failpoint_armed + size + 1) != 0) return;
    ::kill(failpoint_shim, SIGKILL);
    while (::getppid() == failpoint_shim) ::usleep(1000);
}

}  // namespace drover::shim
