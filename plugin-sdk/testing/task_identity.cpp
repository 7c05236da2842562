// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/task_identity.h"

#include <fcntl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <sstream>

#include "base/files.h"
#include "base/strings.h"
#include "base/sys/proc.h"

namespace drover::sdk::testing {
namespace {

template <class Number>
std::vector<Number> status_numbers(const std::string& status, std::string_view field) {
    std::vector<Number> numbers;
    for (const auto& line : split(status, '\n')) {
        if (!line.starts_with(field)) continue;
        std::istringstream words(line.substr(field.size()));
        if (field.starts_with("Cap")) words >> std::hex;
        for (Number number = 0; words >> number;) numbers.push_back(number);
    }
    return numbers;
}

}  // namespace

Result<TaskIdentity> TaskIdentity::of(const ProcessView& process) {
    DROVER_TRY(const std::string status, read_file(process.path("status")));
    TaskIdentity task{process, status_numbers<uint32_t>(status, "Uid:"),
                      status_numbers<uint32_t>(status, "Gid:"), status_numbers<uint32_t>(status, "Groups:")};
    task.no_new_privileges = status_numbers<int>(status, "NoNewPrivs:") == std::vector{1};
    const auto capabilities =
        status_numbers<uint64_t>(status, task.no_new_privileges ? "CapPrm:" : "CapBnd:");
    if (task.uids.empty() || task.gids.empty() || capabilities.empty())
        return make_error(Code::Internal, "cannot parse {}", process.path("status"));
    if (same_inode(process.path("ns/user"), "/proc/self/ns/user")) task.host_capabilities = capabilities[0];
    task.has_own_root = !same_inode(process.path("root"), "/");
    task.has_own_pids = !same_inode(process.path("ns/pid"), "/proc/self/ns/pid");
    return task;
}

Result<bool> TaskIdentity::can_open(const std::string& path, int flags, Root root) const {
    DROVER_TRY(const auto cgroups, process.cgroups("devices"));
    const std::string members = cgroups.empty() ? "" : cgroups[0] + "/cgroup.procs",
                      root_dir = process.path("root");
    const pid_t child = ::fork();
    if (child < 0) return Error::from_errno("fork");
    if (child == 0) {  // only system calls from here on, since the parent has threads
        if (!members.empty() && !sys::write_small_at(AT_FDCWD, members.c_str(), "0")) ::_exit(2);
        if (root == Root::Task &&
            (::chdir(root_dir.c_str()) != 0 || ::chroot(".") != 0 ||
             ::syscall(SYS_setgroups, groups.size(), groups.data()) != 0 ||
             ::syscall(SYS_setgid, gids.back()) != 0 || ::syscall(SYS_setuid, uids.back()) != 0))
            ::_exit(2);
        ::_exit(::open(path.c_str(), flags | O_NONBLOCK | O_NOCTTY, 0600) >= 0 ? 0 : 1);
    }
    int status = -1;
    while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    if (!WIFEXITED(status) || WEXITSTATUS(status) > 1) return Error(Code::Internal, "cannot enter the task");
    return WEXITSTATUS(status) == 0;
}

}  // namespace drover::sdk::testing
