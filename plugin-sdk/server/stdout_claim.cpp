// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/stdout_claim.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <string_view>

#include "base/sys/proc.h"
#include "plugin-sdk/server/handshake.h"

namespace drover::sdk {
namespace {

bool has_plugin_cookie(char** env) {
    for (; *env; ++env)
        if (std::string_view(*env).starts_with(kCookieName)) return true;
    return false;
}

bool parent_is_same_program() {
    struct stat own {
    }, parent{};
    return ::stat("/proc/self/exe", &own) == 0 &&
           ::stat(sys::Text<32>().add("/proc/").add(::getppid()).add("/exe").c_str(), &parent) == 0 &&
           own.st_dev == parent.st_dev && own.st_ino == parent.st_ino;
}

// A plugin's executable can also be its helper, which inherits the cookie and needs its stdout. A helper has
// arguments, or the plugin as its parent. A plugin with arguments claims stdout when it calls serve().
void claim_stdout_if_launched(int argc, char** /*argv*/, char** env) {
    if (argc == 1 && has_plugin_cookie(env) && !parent_is_same_program()) claim_stdout();
}

// The loader calls these before the constructors of a vendor's shared libraries, which may print.
[[gnu::used, gnu::section(".preinit_array")]] const auto kClaimStdoutEarly = &claim_stdout_if_launched;

}  // namespace

int claim_stdout() {
    static int original = -1;  // only the main thread calls this
    if (original >= 0) return original;
    original = ::fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (original >= 0) ::dup2(STDERR_FILENO, STDOUT_FILENO);
    // Nothing flushes the stream when a plugin exits. glibc changes the mode of a used stream only together
    // with its buffer.
    static char buffer[BUFSIZ];
    ::setvbuf(stdout, buffer, _IOLBF, sizeof buffer);
    return original;
}

}  // namespace drover::sdk
