// SPDX-License-Identifier: Apache-2.0
// Loads the kernel's modules, finds the virtual devices and mounts the task's root file system.
#include <dirent.h>
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

// Must follow <sys/socket.h>.
#include <linux/vm_sockets.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>

#include "drivers/microvm/guest/guest.h"

namespace drover::microvm::guest {
namespace {

std::vector<std::string> sorted_names(const char* path) {
    std::vector<std::string> names;
    DIR* dir = ::opendir(path);
    if (dir == nullptr) return names;
    while (const dirent* entry = ::readdir(dir))
        if (entry->d_name[0] != '.') names.emplace_back(entry->d_name);
    ::closedir(dir);
    std::ranges::sort(names);
    return names;
}

// The order of the disks depends on the hypervisor, but only the image is read-only.
std::string find_disk(bool read_only) {
    for (const std::string& name : sorted_names("/sys/block"))
        if (name.starts_with("vd") && read_text("/sys/block/" + name + "/ro").starts_with('1') == read_only)
            return "/dev/" + name;
    fail("found no disk; the kernel needs virtio_blk");
}

void mount_at(const char* path, const char* source, const char* type, unsigned long flags,
              const char* options = nullptr) {
    ::unlink(path);  // the image may have a file or a symlink there
    ::mkdir(path, 0755);
    if (::mount(source, path, type, flags, options) != 0)
        fail(errno_text(std::string("mount ") + source + " at " + path));
}

}  // namespace

std::string read_text(const std::string& path) {
    constexpr size_t kBytesMax = 4 << 20;
    std::string text;
    const int file = ::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    char buffer[4096];
    for (ssize_t size; text.size() < kBytesMax && (size = ::read(file, buffer, sizeof buffer)) > 0;)
        text.append(buffer, static_cast<size_t>(size));
    ::close(file);
    return text;
}

void make_dirs(const std::string& path) {
    for (size_t end = 0; end != std::string::npos;) {
        end = path.find('/', end + 1);
        ::mkdir(path.substr(0, end).c_str(), 0755);
    }
}

void load_modules() {
    for (const std::string& name : sorted_names("/modules")) {
        const std::string path = "/modules/" + name;
        const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
        if (::syscall(SYS_finit_module, file, "", 0) != 0 && errno != EEXIST)
            fail(errno_text("load the module " + name));
        ::close(file);
        ::unlink(path.c_str());  // frees its memory
    }
}

int open_channel() {
    // The kernel passes the parameters that it does not know as variables.
    if (::getenv("drover_vsock") != nullptr) {
        const int socket = ::socket(AF_VSOCK, SOCK_STREAM | SOCK_CLOEXEC, 0);
        require(socket >= 0, "create a vsock socket");
        sockaddr_vm host{};
        host.svm_family = AF_VSOCK;
        host.svm_cid = VMADDR_CID_HOST;
        host.svm_port = kVsockPort;
        const timeval timeout{600, 0};  // the relay has the boot's deadline
        ::setsockopt(socket, AF_VSOCK, SO_VM_SOCKETS_CONNECT_TIMEOUT, &timeout, sizeof timeout);
        require(::connect(socket, reinterpret_cast<sockaddr*>(&host), sizeof host) == 0,
                "connect to the host");
        return socket;
    }
    require(::access("/sys/class/virtio-ports", F_OK) == 0, "the kernel needs virtio_console");
    for (;; ::usleep(2000))  // the device announces its port asynchronously
        for (const std::string& name : sorted_names("/sys/class/virtio-ports"))
            if (const int port = ::open(("/dev/" + name).c_str(), O_RDWR | O_CLOEXEC); port >= 0) return port;
}

void mount_root() {
    mount_at("/image", find_disk(true).c_str(), "ext4", MS_RDONLY);
    // The disk is deleted with the task, so it needs no barriers. Discards free the host's space.
    mount_at("/scratch", find_disk(false).c_str(), "ext4", MS_NOATIME, "nobarrier,noinit_itable,discard");
    make_dirs("/scratch/upper");
    make_dirs("/scratch/work");
    mount_at("/root", "overlay", "overlay", 0,
             "lowerdir=/image,upperdir=/scratch/upper,workdir=/scratch/work,redirect_dir=on");
    require(::chdir("/root") == 0 && ::mount(".", "/", nullptr, MS_MOVE, nullptr) == 0 && ::chroot(".") == 0,
            "switch to the root file system");
    ::rmdir("/lost+found");

    constexpr unsigned long kNoPrograms = MS_NOSUID | MS_NODEV | MS_NOEXEC;
    mount_at("/proc", "proc", "proc", kNoPrograms);
    mount_at("/sys", "sys", "sysfs", kNoPrograms);
    mount_at("/dev", "dev", "devtmpfs", MS_NOSUID);
    mount_at("/dev/pts", "devpts", "devpts", MS_NOSUID | MS_NOEXEC, "gid=5,mode=620,ptmxmode=666");
    mount_at("/dev/shm", "shm", "tmpfs", kNoPrograms, "mode=1777");
    mount_at("/secrets", "secrets", "tmpfs", kNoPrograms);
    require(::symlink("/proc/self/fd", "/dev/fd") == 0 && ::symlink("fd/0", "/dev/stdin") == 0 &&
                ::symlink("fd/1", "/dev/stdout") == 0 && ::symlink("fd/2", "/dev/stderr") == 0,
            "create the links in /dev");
    make_dirs("/etc");
}

void bind_mount(std::string_view payload) {
    const bool read_only = take<uint32_t>(payload).value_or(0) != 0;
    const std::string source(payload.substr(0, payload.find('\0')));
    const std::string target(payload.substr(source.size() + 1));
    struct stat info {};
    struct statvfs source_mount {};
    if (::stat(source.c_str(), &info) != 0 || ::statvfs(source.c_str(), &source_mount) != 0)
        fail(errno_text("volumes: " + source));
    // A remount drops the flags that it does not repeat. These three have the same values as MS_NOSUID etc.
    const unsigned long kept = source_mount.f_flag & (ST_NOSUID | ST_NODEV | ST_NOEXEC);
    make_dirs(S_ISDIR(info.st_mode) ? target : target.substr(0, target.rfind('/')));
    if (!S_ISDIR(info.st_mode)) ::close(::open(target.c_str(), O_CREAT | O_NONBLOCK | O_CLOEXEC, 0644));
    if (::mount(source.c_str(), target.c_str(), nullptr, MS_BIND, nullptr) != 0 ||
        (read_only &&
         ::mount(nullptr, target.c_str(), nullptr, MS_BIND | MS_REMOUNT | MS_RDONLY | kept, nullptr) != 0))
        fail(errno_text("volumes: mount " + source + " at " + target));
}

}  // namespace drover::microvm::guest
