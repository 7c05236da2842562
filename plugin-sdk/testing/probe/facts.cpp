// SPDX-License-Identifier: Apache-2.0
// Reports the probe's credentials, limits, environment and devices. It prefers system calls to /proc, which a
// task need not have.
#include <linux/capability.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "plugin-sdk/testing/probe/probe.h"

namespace drover::probe {
namespace {

void report_ids(const char* field, const uint32_t* ids, int count) {
    Path text;
    for (int i = 0; i < count; ++i) text.add(i ? " " : "").add(ids[i]);
    report(kStatus, field, text.c_str());
}

void report_capabilities(const char* field, uint64_t mask) {
    Number text;
    for (int shift = 60; shift >= 0; shift -= 4) text.add(&"0123456789abcdef"[mask >> shift & 15], 1);
    report(kStatus, field, text.c_str());
}

void report_credentials() {
    uint32_t ids[256] = {};
    ::getresuid(&ids[0], &ids[1], &ids[2]);
    report_ids("Uid", ids, 3);
    ::getresgid(&ids[0], &ids[1], &ids[2]);
    report_ids("Gid", ids, 3);
    report_ids("Groups", ids, ::getgroups(sizeof ids / sizeof ids[0], ids));

    __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
    __user_cap_data_struct sets[2] = {};
    ::syscall(SYS_capget, &header, sets);
    report_capabilities("CapPrm", uint64_t{sets[1].permitted} << 32 | sets[0].permitted);
    uint64_t bounding = 0;
    for (unsigned long bit = 0; bit < 64; ++bit)
        if (::prctl(PR_CAPBSET_READ, bit, 0UL, 0UL, 0UL) == 1) bounding |= uint64_t{1} << bit;
    report_capabilities("CapBnd", bounding);
    report(kStatus, "NoNewPrivs", ::prctl(PR_GET_NO_NEW_PRIVS, 0UL, 0UL, 0UL, 0UL) == 1 ? "1" : "0");
}

void report_limits() {
    const auto report_hard_limit = [](const char* name, auto resource) {
        rlimit limit{};
        if (::getrlimit(resource, &limit) == 0)
            report(kLimit, name, Number().add(static_cast<int64_t>(limit.rlim_max)).c_str());
    };
    report_hard_limit("rtprio", RLIMIT_RTPRIO);
    report_hard_limit("nice", RLIMIT_NICE);
}

void report_environment() {
    for (char** entry = ::environ; *entry; ++entry)
        if (const char* equals = std::strchr(*entry, '='))
            report(kVariable, Path().add(*entry, static_cast<size_t>(equals - *entry)).c_str(), equals + 1);
}

// Calls access(2), which consults the cgroup too, because opening an unknown device could have effects.
void report_device(const char* path) {
    struct stat node {};
    if (::lstat(path, &node) != 0 || !(S_ISCHR(node.st_mode) || S_ISBLK(node.st_mode))) return;
    if (::access(path, R_OK) != 0 && ::access(path, W_OK) != 0) return;
    report(kDevice, path,
           Number().add(S_ISCHR(node.st_mode) ? "c" : "b").add(static_cast<int64_t>(node.st_rdev)).c_str());
}

void report_devices() {
    for_each_entry("/dev", [](const char* path) {
        struct stat entry {};
        if (::lstat(path, &entry) == 0 && S_ISDIR(entry.st_mode))
            for_each_entry(path, report_device);
        else
            report_device(path);
    });
}

void report_mounted_sockets() {
    for (const char* path = mount_points(); *path; path = next_string(path))
        if (struct stat file{}; ::lstat(path, &file) == 0 && S_ISSOCK(file.st_mode)) report(kSocket, path);
}

}  // namespace

void report_facts() {
    report_credentials();
    report_limits();
    report_environment();
    report_devices();
    report_mounted_sockets();
}

ssize_t read_into(const char* path, char* buffer, size_t capacity) {
    const int fd = ::open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) return -1;
    size_t used = 0;
    for (ssize_t size = 0; (size = ::read(fd, buffer + used, capacity - 1 - used)) > 0;)
        used += static_cast<size_t>(size);
    ::close(fd);
    buffer[used] = 0;
    return static_cast<ssize_t>(used);
}

const char* mount_points() {
    static char table[256 << 10], points[sizeof table + 1];
    if (points[0] || read_into("/proc/self/mounts", table, sizeof table) < 0) return points;
    char* end = points;
    for (const char* line = table; (line = std::strchr(line, ' ')) != nullptr;) {  // the second field
        const size_t size = std::strcspn(++line, " \n");
        std::memcpy(end, line, size);
        end += size + 1;
        line += std::strcspn(line, "\n");
    }
    return points;
}

}  // namespace drover::probe
