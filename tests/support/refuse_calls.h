// SPDX-License-Identifier: Apache-2.0
// A seccomp filter like those of container runtimes, for testing fallbacks when newer system calls fail.
#pragma once
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

namespace drover {

// Makes each system call in `errors` (SYS_...) fail with the given errno. Applies permanently to the calling
// thread and its children, so do not call it on the test's main thread.
inline bool refuse_calls(const std::map<int, int>& errors) {
    std::vector<sock_filter> program{BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr))};
    for (const auto& [call, error] : errors) {
        program.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<uint32_t>(call), 0, 1));
        program.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | static_cast<uint32_t>(error)));
    }
    program.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW));
    sock_fprog filter{static_cast<unsigned short>(program.size()), program.data()};
    const auto install = [&] { return ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0; };
    // Without CAP_SYS_ADMIN, a filter needs no_new_privs.
    return install() || (::prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0 && install());
}

}  // namespace drover
