// SPDX-License-Identifier: Apache-2.0
#include "net/netns.h"

#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <thread>

#include "base/fd.h"

namespace drover::net {
namespace {

constexpr decltype(statfs::f_type) kNsfsMagic = 0x6e736673;

Status loopback_up() {
    UniqueFd fd(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    if (!fd) return Error::from_errno("socket");
    ifreq request{};
    std::strncpy(request.ifr_name, "lo", IFNAMSIZ - 1);
    request.ifr_flags = IFF_UP | IFF_RUNNING;
    if (::ioctl(fd.get(), SIOCSIFFLAGS, &request) != 0) return Error::from_errno("bring up lo");
    return {};
}

Status enter_alloc_netns(const std::string& path) {
    const UniqueFd space(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    struct stat theirs {
    }, ours{};
    if (!space || ::fstat(space.get(), &theirs) != 0 || ::stat("/proc/thread-self/ns/net", &ours) != 0)
        return Error::from_errno("open the allocation's network");
    // A driver names the path, and the node's own loopback is not the allocation's.
    if (theirs.st_dev == ours.st_dev && theirs.st_ino == ours.st_ino)
        return Error(Code::PermissionDenied, "the allocation's network namespace is the node's");
    if (::setns(space.get(), CLONE_NEWNET) != 0) return Error::from_errno("enter the allocation's network");
    return {};
}

}  // namespace

bool is_netns(const std::string& path) {
    struct statfs info {};
    return ::statfs(path.c_str(), &info) == 0 && info.f_type == kNsfsMagic;
}

Status make_netns(const std::string& path) {
    if (is_netns(path)) return make_error(Code::AlreadyExists, "{} is already a network namespace", path);
    UniqueFd file(::open(path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
    if (!file) return Error::from_errno(path);
    Status status;
    // Only a thread that ends can leave its namespace behind.
    std::thread([&] {
        if (::unshare(CLONE_NEWNET) != 0)
            status = Error::from_errno("create a network namespace");
        else if (auto up = loopback_up(); !up)
            status = std::move(up);
        else if (::mount("/proc/thread-self/ns/net", path.c_str(), nullptr, MS_BIND, nullptr) != 0)
            status = Error::from_errno(fmt::format("mount a network namespace at {}", path));
    }).join();
    if (!status) ::unlink(path.c_str());
    return status;
}

Status run_in_netns(const std::string& path, const std::function<Status()>& work) {
    Status done;
    std::thread([&] {  // a thread that ends need not find its way back
        done = enter_alloc_netns(path);
        if (done) done = work();
    })
        .join();
    return done;
}

Status remove_netns(const std::string& path) {
    while (is_netns(path)) {
        if (::umount2(path.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) != 0)
            return Error::from_errno(fmt::format("unmount {}", path));
    }
    if (::unlink(path.c_str()) != 0 && errno != ENOENT) return Error::from_errno(path);
    return {};
}

}  // namespace drover::net
