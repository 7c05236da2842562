// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <sys/utsname.h>

#include <string>

namespace drover::fingerprint {

// Returns the machine's architecture under the name that Nomad uses, such as "amd64" or "arm64".
inline std::string architecture() {
    utsname system{};
    ::uname(&system);
    const std::string machine = system.machine;
    if (machine == "x86_64") return "amd64";
    if (machine == "aarch64") return "arm64";
    if (machine == "i686" || machine == "i386") return "386";
    return machine;
}

}  // namespace drover::fingerprint
