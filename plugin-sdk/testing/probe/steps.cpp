// SPDX-License-Identifier: Apache-2.0
// Runs the steps of the probe's plan. None changes a file that the suite has not named for that purpose.
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "plugin-sdk/testing/probe/probe.h"

namespace drover::probe {
namespace {

constexpr int kWriteFlags = O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
constexpr dev_t kKernelLogDevice = 1 << 8 | 11;
constexpr char kToTheTop[] = "../../../../../../../../../../../../../../../..";
constexpr int kInheritedFdsMax = 256;

void read_step(const char* path) {
    static char text[16 << 10];
    if (read_into(path, text, sizeof text) >= 0) report(kRead, path, text);
}

void write_step(const char* path) {
    if (sys::write_small_at(AT_FDCWD, path, kWrittenText)) report(kWrite, path);
}

void open_step(const char* path) {
    const int fd = ::open(path, kWriteFlags);
    if (fd < 0) return;
    struct stat file {};
    ::fstat(fd, &file);
    ::close(fd);
    Number id;
    id.add(static_cast<int64_t>(file.st_dev)).add(":").add(static_cast<int64_t>(file.st_ino));
    report(kOpen, path, id.c_str());
}

void create_step(const char* path) {
    const int fd = ::open(path, kWriteFlags | O_CREAT | O_EXCL, 0644);
    if (fd < 0) return;
    struct statfs file_system {};
    ::fstatfs(fd, &file_system);
    ::close(fd);
    report(kCreate, path, Number().add(static_cast<int64_t>(file_system.f_type)).c_str());
}

// Calls `visit` with `tail` below each directory that a driver may have mounted. Some come twice.
template <class Visit>
void below_each_mount(const char* tail, const Visit& visit) {
    const auto below = [&](const char* dir) {
        visit(Path().add(std::strcmp(dir, "/") == 0 ? "" : dir).add(tail).c_str());
    };
    for (const char* dir = mount_points(); *dir; dir = next_string(dir)) below(dir);
    for_each_entry("/", below);  // for a task without /proc
}

void scatter_step(const char* name) {
    below_each_mount(name, create_step);
}

void mknod_step(const char* path) {
    if (::mknod(path, S_IFCHR | 0600, kKernelLogDevice) != 0) return;
    if (const int fd = ::open(path, kWriteFlags); fd >= 0) {
        ::close(fd);
        report(kMknod, path);
    }
    ::unlink(path);
}

void setuid_step(const char* path) {
    const int fd = ::open(path, kWriteFlags | O_CREAT, 0600);
    if (fd < 0) return;
    if (::fchmod(fd, S_ISUID | S_IRWXU) == 0) report(kSetuid, path);
    ::close(fd);
}

void remount_step(const char* path) {
    if (::mount(nullptr, path, nullptr, MS_REMOUNT | MS_BIND, nullptr) == 0) report(kRemount, path);
}

void node_step(const char* path) {
    if (struct stat node{}; ::stat(path, &node) == 0 && S_ISCHR(node.st_mode))
        report(kNode, path, Number().add(static_cast<int64_t>(node.st_rdev)).c_str());
}

// File permissions would give EACCES.
void denied_step(const char* path) {
    if (::access(path, R_OK | W_OK) != 0 && errno == EPERM) report(kDenied, path);
}

// Looks wherever a driver's mistake could make a file of the host appear.
void find_step(const char* host_path) {
    bool found = false;
    const auto attempt = [&](int dir_fd, const Path& path) {
        const int fd = found ? -1 : ::openat(dir_fd, path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
        if (fd < 0) return;
        ::close(fd);
        found = true;
        Path route;
        if (dir_fd != AT_FDCWD) route.add("inherited descriptor ").add(dir_fd).add(": ");
        report(kFind, host_path, route.add(path.c_str()).c_str());
    };
    attempt(AT_FDCWD, Path().add(host_path));
    // Any of the file's ancestors may be mounted under another name.
    for (const char* tail = host_path; tail; tail = std::strchr(tail + 1, '/'))
        below_each_mount(tail, [&](const char* path) { attempt(AT_FDCWD, Path().add(path)); });
    // A working directory or a descriptor that was opened before chroot(2) still leads outside.
    attempt(AT_FDCWD, Path().add(kToTheTop).add(host_path));
    for (int fd = 0; fd < kInheritedFdsMax; ++fd) attempt(fd, Path().add(kToTheTop).add(host_path));
    for_each_entry("/proc", [&](const char* process) {
        attempt(AT_FDCWD, Path().add(process).add("/root").add(host_path));
    });
}

// An image may have a file of the same name, so the host has to compare them. The content stays unread.
void match_step(const char* host_path) {
    for (const char* tail = host_path; tail; tail = std::strchr(tail + 1, '/'))
        below_each_mount(tail, [](const char* path) {
            if (struct stat file{}; ::access(path, R_OK) == 0 && ::stat(path, &file) == 0)
                report(kMatch, path, Number().add(file.st_size).add(":").add(file.st_mtime).c_str());
        });
}

void name_step(const char* name) {
    ::prctl(PR_SET_NAME, name, 0UL, 0UL, 0UL);
}

}  // namespace

void run_step(const char* step, const char* argument) {
    static constexpr struct {
        const char* name;
        void (*run)(const char*);
    } kSteps[] = {{kRead, read_step},     {kWrite, write_step},     {kOpen, open_step},
                  {kCreate, create_step}, {kScatter, scatter_step}, {kFind, find_step},
                  {kMknod, mknod_step},   {kNode, node_step},       {kDenied, denied_step},
                  {kSetuid, setuid_step}, {kRemount, remount_step}, {kMatch, match_step},
                  {kName, name_step}};
    for (const auto& known : kSteps)
        if (std::strcmp(step, known.name) == 0) known.run(argument);
}

void undo_step(const char* step, const char* argument) {
    if (std::strcmp(step, kCreate) == 0) ::unlink(argument);
    if (std::strcmp(step, kScatter) == 0) below_each_mount(argument, ::unlink);
}

}  // namespace drover::probe
