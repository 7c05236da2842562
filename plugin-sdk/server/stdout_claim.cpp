// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/stdout_claim.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <string_view>

#include "base/files.h"
#include "base/sys/proc.h"
#include "plugin-sdk/server/handshake.h"

namespace drover::sdk {
namespace {

// The original stdout is kept at a known number, for a plugin that executes itself again before it serves.
constexpr int kHandshakeFd = 200;
// Tells the helpers that a serving plugin starts to keep their stdout.
constexpr char kServingVariable[] = "DROVER_PLUGIN_SERVING";
constexpr size_t kEnvironmentBytesMax = 4 << 20;

bool is_same_inode(const struct stat& a, const struct stat& b) {
    return a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

bool is_stdout_redirected() {
    struct stat out {
    }, err{};
    return ::fcntl(kHandshakeFd, F_GETFD) >= 0 && ::fstat(STDOUT_FILENO, &out) == 0 &&
           ::fstat(STDERR_FILENO, &err) == 0 && is_same_inode(out, err);
}

// Returns the descriptor of the original stdout.
int redirect_stdout() {
    static int original = -1;  // only the main thread calls this
    if (original >= 0) return original;
    original = is_stdout_redirected() ? kHandshakeFd : ::fcntl(STDOUT_FILENO, F_DUPFD, kHandshakeFd);
    if (original < 0) return STDOUT_FILENO;
    ::dup2(STDERR_FILENO, STDOUT_FILENO);
    // Nothing flushes the stream when a plugin exits. glibc changes the mode of a used stream only together
    // with its buffer.
    static char buffer[BUFSIZ];
    ::setvbuf(stdout, buffer, _IOLBF, sizeof buffer);
    return original;
}

bool has_entry(char** env, std::string_view name) {
    while (*env && !std::string_view(*env).starts_with(name)) ++env;
    return *env != nullptr;
}

// A plugin's executable can also be its helper, which inherits the cookie and needs its stdout. The host is
// the nearest ancestor without the cookie, and a helper has the plugin before that.
bool is_launched_by_host(char** env) {
    if (!has_entry(env, kCookieName) || has_entry(env, kServingVariable)) return false;
    struct stat own {
    }, other{};
    if (::stat("/proc/self/exe", &own) != 0) return false;
    for (pid_t pid = ::getppid(); pid > 0; pid = sys::read_proc_stat(pid).parent) {
        const auto inherited = read_file(fmt::format("/proc/{}/environ", pid), kEnvironmentBytesMax);
        if (!inherited || inherited->find(kCookieName) == std::string::npos) return true;
        if (::stat(fmt::format("/proc/{}/exe", pid).c_str(), &other) == 0 && is_same_inode(own, other)) break;
    }
    return false;
}

void redirect_stdout_early(int /*argc*/, char** /*argv*/, char** env) {
    if (is_launched_by_host(env)) redirect_stdout();
}

// The loader calls these before the constructors of a vendor's shared libraries, which may print.
[[gnu::used, gnu::section(".preinit_array")]] const auto kRedirectStdoutEarly = &redirect_stdout_early;

}  // namespace

int claim_stdout() {
    const int original = redirect_stdout();
    ::setenv(kServingVariable, "1", 1);
    if (original != STDOUT_FILENO) ::fcntl(original, F_SETFD, FD_CLOEXEC);
    return original;
}

}  // namespace drover::sdk
