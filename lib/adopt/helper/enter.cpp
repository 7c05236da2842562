// SPDX-License-Identifier: Apache-2.0
// Runs a command in a task's cgroups, namespaces and root directory, as the job's user and with no more
// capabilities than the task. nsenter(1) cannot drop capabilities.
#include <err.h>
#include <grp.h>
#include <limits.h>
#include <linux/capability.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <iterator>

#include "adopt/helper/commands.h"
#include "base/sys/proc.h"

namespace drover::migrate {
namespace {

constexpr int kCannotRun = 126, kCommandNotFound = 127;
constexpr const char* kNamespaces[] = {"ns/cgroup", "ns/ipc", "ns/uts", "ns/net", "ns/pid", "ns/mnt"};
constexpr unsigned long kCapabilityBits = 64;

struct Privileges {
    uint64_t bounding = 0, ambient = 0;
    bool no_new_privs = true;
};

void require(bool done, const char* step) {
    if (!done) ::err(kCannotRun, "cannot enter the task: %s", step);
}

// Opens a file in the task's /proc directory. Returns -1 if this process has the same one.
int open_if_different(int task, const char* name) {
    struct stat theirs {
    }, ours{};
    if (::stat(sys::Text<48>().add("/proc/self/").add(name).c_str(), &ours) != 0 && errno == ENOENT)
        return -1;
    const int fd = ::openat(task, name, O_RDONLY | O_CLOEXEC);
    require(fd >= 0 && ::fstat(fd, &theirs) == 0, name);
    if (theirs.st_dev != ours.st_dev || theirs.st_ino != ours.st_ino) return fd;
    ::close(fd);
    return -1;
}

Privileges read_privileges(int task) {
    static char status[1 << 16];
    require(sys::read_small_at(task, "status", status, sizeof status) > 0, "status");
    // A task that has created a user namespace shows capabilities that it does not have on the host.
    if (open_if_different(task, "ns/user") >= 0) return {};
    const auto field = [](const char* key) -> uint64_t {
        const char* at = std::strstr(status, key);
        require(at != nullptr, key + 1);
        return std::strtoull(at + std::strlen(key), nullptr, 16);
    };
    return {field("\nCapBnd:"), field("\nCapAmb:"), field("\nNoNewPrivs:") != 0};
}

void join_namespaces(int task) {
    int namespaces[std::size(kNamespaces)];
    for (size_t i = 0; i < std::size(kNamespaces); ++i)
        namespaces[i] = open_if_different(task, kNamespaces[i]);
    const int root = open_if_different(task, "root");
    for (size_t i = 0; i < std::size(kNamespaces); ++i)
        require(namespaces[i] < 0 || ::setns(namespaces[i], 0) == 0, kNamespaces[i]);
    require(root < 0 || (::fchdir(root) == 0 && ::chroot(".") == 0), "chroot");
}

void switch_user(char* ids) {
    const auto next = [&] {
        const char* const begin = ids;
        const auto id = static_cast<uint32_t>(std::strtoul(begin, &ids, 10));
        if (ids == begin) ::errx(kCannotRun, "expected a user or group ID, found \"%s\"", begin);
        return id;
    };
    const uid_t uid = next();
    const gid_t gid = next();
    static gid_t groups[NGROUPS_MAX];
    size_t count = 0;
    while (*ids && count < std::size(groups)) groups[count++] = next();
    for (int fd = 0; fd <= 2; ++fd) require(::fchown(fd, uid, static_cast<gid_t>(-1)) == 0, "chown");
    require(::prctl(PR_SET_KEEPCAPS, 1UL) == 0 && ::setgroups(count, groups) == 0 && ::setgid(gid) == 0 &&
                ::setuid(uid) == 0,
            "switch user");
}

void drop_privileges(Privileges to, char* ids) {
    for (unsigned long bit = 0; bit < kCapabilityBits; ++bit) {
        if (::prctl(PR_CAPBSET_READ, bit) != 1)
            to.bounding &= ~(uint64_t{1} << bit);
        else if (!(to.bounding >> bit & 1))
            require(::prctl(PR_CAPBSET_DROP, bit) == 0, "drop capabilities");
    }
    to.ambient &= to.bounding;
    if (*ids) switch_user(ids);
    const uint64_t kept = ::getuid() == 0 ? to.bounding : to.ambient;
    __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
    __user_cap_data_struct words[2];
    for (int i = 0; i < 2; ++i) {
        words[i].effective = words[i].permitted = static_cast<uint32_t>(kept >> 32 * i);
        words[i].inheritable = static_cast<uint32_t>(to.ambient >> 32 * i);
    }
    require(::syscall(SYS_capset, &header, words) == 0, "set capabilities");
    for (unsigned long bit = 0; bit < kCapabilityBits; ++bit)
        if (to.ambient >> bit & 1)
            require(::prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, bit, 0UL, 0UL) == 0, "set capabilities");
    require(!to.no_new_privs || ::prctl(PR_SET_NO_NEW_PRIVS, 1UL, 0UL, 0UL, 0UL) == 0, "set no_new_privs");
}

// Forks, because only children enter the PID namespace.
int run_command(char** command, const char* work_dir) {
    const pid_t child = ::fork();
    require(child >= 0, "fork");
    if (child == 0) {
        if (::getenv("+TERM")) ::unsetenv("TERM");  // the job's value replaces a terminal's default
        for (char** entry = environ; *entry; ++entry)
            if (**entry == '+') ++*entry;
        require(::chdir(work_dir) == 0, work_dir);
        ::execvp(command[0], command);
        ::err(errno == ENOENT ? kCommandNotFound : kCannotRun, "failed to start command: %s", command[0]);
    }
    ::signal(SIGINT, SIG_IGN);  // the terminal's signals are meant for the command
    ::signal(SIGQUIT, SIG_IGN);
    int status = 0;
    require(::waitpid(child, &status, 0) == child, "wait");
    return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

}  // namespace

int enter_task(char** args) {
    static char name[] = "drover-adopt";
    program_invocation_short_name = name;  // for err(3); argv[0] is a descriptor's path
    const auto pid = static_cast<pid_t>(std::strtol(args[0], nullptr, 10));
    const int task = ::open(sys::Text<32>().add("/proc/").add(pid).c_str(), O_PATH | O_CLOEXEC);
    if (task < 0 || sys::read_proc_stat(pid).start_ticks != std::strtoull(args[1], nullptr, 10))
        ::errx(kCannotRun, "the task has exited");
    char** rest = args + 4;
    for (; *rest && std::strcmp(*rest, "--") != 0; ++rest)
        require(sys::write_small_at(AT_FDCWD, *rest, "0"), *rest);
    if (!rest[0] || !rest[1]) ::errx(kCannotRun, "expected a command after --");
    const auto privileges = read_privileges(task);
    join_namespaces(task);
    ::closefrom(3);  // a path through /proc/self/fd must not lead to the host
    if (::geteuid() == 0) drop_privileges(privileges, args[2]);
    require(::prctl(PR_SET_DUMPABLE, 0UL) == 0, "forbid tracing");
    return run_command(rest + 1, args[3]);
}

}  // namespace drover::migrate
