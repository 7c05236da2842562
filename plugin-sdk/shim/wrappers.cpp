// SPDX-License-Identifier: Apache-2.0
// Commands that change this process, and then execute another program. They fill gaps in the OCI runtimes.
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstring>

#include "plugin-sdk/shim/shim.h"

namespace drover::shim {
namespace {

// Returns a shell's exit code.
int report_wrapper_failure(const char* what, const char* name) {
    const int error = errno;
    sys::Text<4096> text;
    text.add(what).add(" \"").add(name).add("\": ").add(std::strerror(error)).add("\n");
    [[maybe_unused]] const ssize_t written = ::write(STDERR_FILENO, text.c_str(), text.size());
    return error == ENOENT ? 127 : 126;
}

}  // namespace

int exec_in_directory(const char* dir, bool search_it, char** command) {
    if (::chdir(dir) != 0) return report_wrapper_failure("work_dir", dir);
    if (search_it) ::execv(command[0], command);
    ::execvp(command[0], command);
    return report_wrapper_failure("command", command[0]);
}

int exec_without_newer_calls(char** command) {
    constexpr uint32_t kOpenat2 = 437, kFchmodat2 = 452, kX32Bit = 0x4000'0000;  // the same in every ABI
    sock_filter filter[] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
                            BPF_STMT(BPF_ALU | BPF_AND, ~kX32Bit),
                            BPF_JUMP(BPF_JMP | BPF_JEQ, kOpenat2, 1, 0),
                            BPF_JUMP(BPF_JMP | BPF_JEQ, kFchmodat2, 0, 1),
                            BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | ENOSYS),
                            BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW)};
    const sock_fprog program{sizeof filter / sizeof filter[0], filter};
    if (::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) != 0)
        return report_wrapper_failure("seccomp for", command[0]);
    ::execv(command[0], command);
    return report_wrapper_failure("command", command[0]);
}

}  // namespace drover::shim
