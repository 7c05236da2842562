// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/confined/confine.h"

#include <fcntl.h>
#include <linux/landlock.h>
#include <pwd.h>
#include <sched.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>

#include "base/fd.h"
#include "base/sys/proc.h"

namespace drover::confined {
namespace {

constexpr uid_t kNobody = 65534;

// LANDLOCK_ACCESS_FS_TRUNCATE, which Debian 12's headers lack.
constexpr uint64_t kTruncate = 1u << 14;  // since Landlock ABI 3
constexpr uint64_t kReading =
    LANDLOCK_ACCESS_FS_EXECUTE | LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_READ_DIR;
constexpr uint64_t kWriting = LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_REMOVE_DIR |
                              LANDLOCK_ACCESS_FS_REMOVE_FILE | LANDLOCK_ACCESS_FS_MAKE_DIR |
                              LANDLOCK_ACCESS_FS_MAKE_REG | LANDLOCK_ACCESS_FS_MAKE_SYM |
                              LANDLOCK_ACCESS_FS_REFER;
// Creating special files is denied everywhere.
constexpr uint64_t kSpecial = LANDLOCK_ACCESS_FS_MAKE_CHAR | LANDLOCK_ACCESS_FS_MAKE_BLOCK |
                              LANDLOCK_ACCESS_FS_MAKE_FIFO | LANDLOCK_ACCESS_FS_MAKE_SOCK;

bool allow(int rules, int place, uint64_t access) {
    landlock_path_beneath_attr rule{};
    rule.allowed_access = access;
    rule.parent_fd = place;
    return place >= 0 && ::syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) == 0;
}

bool write_only_below(int dir, Reads reads, const std::vector<const char*>& writable) {
    const long version = ::syscall(SYS_landlock_create_ruleset, nullptr, 0, LANDLOCK_CREATE_RULESET_VERSION);
    // Skip Landlock if it is missing or at ABI 1, which would forbid all renames across directories.
    if (version < 2) return true;
    const uint64_t writing = version >= 3 ? kWriting | kTruncate : kWriting;
    landlock_ruleset_attr attributes{};
    attributes.handled_access_fs = kReading | writing | kSpecial;
    const UniqueFd rules(
        static_cast<int>(::syscall(SYS_landlock_create_ruleset, &attributes, sizeof attributes, 0)));
    if (!rules || !allow(rules.get(), dir, kReading | writing)) return false;
    if (reads == Reads::Everything) {
        const UniqueFd root(::open("/", O_PATH | O_CLOEXEC)), null(::open("/dev/null", O_PATH | O_CLOEXEC));
        if (!allow(rules.get(), root.get(), kReading)) return false;
        if (!allow(rules.get(), null.get(), LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_WRITE_FILE))
            return false;
    }
    for (const char* path : writable) {
        const UniqueFd place(
            ::open(path, O_PATH | O_CLOEXEC));  // trusted path: from the agent's configuration
        // Landlock rejects directory rights on a file. A path that this user cannot reach needs no rule.
        const uint64_t file_rights = writing & (LANDLOCK_ACCESS_FS_WRITE_FILE | kTruncate);
        if (place && !allow(rules.get(), place.get(), writing) &&
            !allow(rules.get(), place.get(), file_rights))
            return false;
    }
    return ::syscall(SYS_landlock_restrict_self, rules.get(), 0) == 0;
}

bool write_line(const char* file, uid_t inside, uid_t outside) {
    sys::Text<64> line;
    line.add(inside).add(" ").add(outside).add(" 1");
    return sys::write_small_at(AT_FDCWD, file, line.c_str());
}

}  // namespace

bool confine(int dir, Reads reads, const std::vector<const char*>& writable) {
    const rlimit no_core{0, 0};
    ::setrlimit(RLIMIT_CORE, &no_core);
    return ::prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
           write_only_below(dir, reads, writable);
}

void appear_as_nobody() {
    const uid_t user = ::geteuid();
    const gid_t group = ::getegid();
    if (user == 0 || ::getpwuid(user) != nullptr || ::unshare(CLONE_NEWUSER) != 0) return;
    write_line("/proc/self/uid_map", kNobody, user);
    sys::write_small_at(AT_FDCWD, "/proc/self/setgroups", "deny");
    write_line("/proc/self/gid_map", kNobody, group);
}

}  // namespace drover::confined
