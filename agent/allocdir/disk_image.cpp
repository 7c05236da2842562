// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/disk_image.h"

#include <fcntl.h>
#include <linux/loop.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <array>

#include "agent/allocdir/mounts.h"
#include "base/clock.h"
#include "base/distribution.h"
#include "base/files.h"
#include "base/log.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "base/sys/proc.h"

namespace drover::agent {
namespace {

constexpr const char* kDisksDir = ".disks";
constexpr uint32_t kImageBlockBytes = 4096;

// Every path here is below the agent's own directory, and no task can replace it.
Result<UniqueFd> open_own(const std::string& path, int flags) {
    UniqueFd fd(::open(path.c_str(), flags | O_CLOEXEC, 0600));  // trusted path: the agent's
    if (!fd) return Error::from_errno("open " + path);
    return fd;
}

bool has_mount(const std::string& path) {
    const auto dir = Directory::open(path);
    return dir && dir->self().is_mount;
}

// Only root can use this, so that a task which has filled its disk can still log and be restarted.
constexpr int64_t kRootReserveKb = 1024;

int64_t journal_mb(int64_t size_mb) {
    return std::clamp<int64_t>(size_mb / 256, 4, 64);
}

// Adds what ext4 takes: the journal, its own reserve of 2% up to 16 MiB, and 1/32 for inodes.
int64_t image_kb(int64_t size_mb) {
    const int64_t needed = (size_mb + journal_mb(size_mb)) * 1024 + kRootReserveKb;
    return (needed + std::min<int64_t>(needed / 47, 16 << 10)) / 31 * 32;
}

// A sparse image would accept writes, and lose them when the node's disk fills up.
Status size_image(int file, int64_t size_mb) {
    if (::fallocate(file, 0, 0, image_kb(size_mb) << 10) == 0) return {};
    return Error::from_errno(fmt::format("reserve ephemeral_disk.size ({} MB) on the node's disk", size_mb));
}

Status format_image(const std::string& path, int64_t size_mb) {
    const auto program = find_program("mkfs.ext4", kDefaultPath);
    if (!program)
        return make_error(Code::FailedPrecondition, "mkfs.ext4 is missing; install it ({})",
                          install_hint("e2fsprogs"));
    // The file is all zeros, so nothing needs to be initialized. Discarding would give up the reservation.
    constexpr const char* kLazy = "lazy_itable_init=1,lazy_journal_init=1,nodiscard";
    const auto journal = fmt::format("size={}", journal_mb(size_mb));
    const auto reserve =
        fmt::format("{:.6f}", 100.0 * kRootReserveKb / static_cast<double>(image_kb(size_mb)));
    DROVER_TRY(const auto done,
               run_command({*program, "-q", "-F", "-m", reserve, "-b", std::to_string(kImageBlockBytes), "-i",
                            "8192", "-O", "^resize_inode", "-J", journal, "-E", kLazy, path},
                           {.timeout_ns = 5 * kMinute}));
    if (done.exit_code == 0) return {};
    return make_error(Code::Unknown, "mkfs.ext4: {}", trim(done.both()));
}

// The loop device keeps the lock for as long as it exists. Mounting an image twice would destroy it.
Result<UniqueFd> lock_image(const std::string& path) {
    DROVER_TRY(auto file, open_own(path, O_RDWR));
    for (const int64_t deadline = mono_now() + 5 * kSecond; ::flock(file.get(), LOCK_EX | LOCK_NB) != 0;
         sys::nap_ms(20))
        if (mono_now() > deadline)
            return make_error(Code::FailedPrecondition, "{} is mounted in another mount namespace", path);
    return file;
}

// The device disappears with its last user, so no crash leaks one.
Status mount_image(const std::string& path, const std::string& point) {
    constexpr int kAttemptsMax = 100;  // other programs may take the same free device
    DROVER_TRY(const auto file, lock_image(path));
    DROVER_TRY(const auto control, open_own("/dev/loop-control", O_RDWR));
    loop_config config{};
    config.fd = static_cast<uint32_t>(file.get());
    config.block_size = kImageBlockBytes;
    config.info.lo_flags = LO_FLAGS_AUTOCLEAR | LO_FLAGS_DIRECT_IO;
    for (int attempt = 1;; ++attempt) {
        const int number = ::ioctl(control.get(), LOOP_CTL_GET_FREE);
        if (number < 0) return Error::from_errno("find a free loop device");
        const auto name = fmt::format("/dev/loop{}", number);
        DROVER_TRY(const auto device, open_own(name, O_RDWR));
        if (::ioctl(device.get(), LOOP_CONFIGURE, &config) != 0) {
            if (errno == EBUSY && attempt < kAttemptsMax) continue;
            return Error::from_errno("configure " + name);
        }
        // trusted path: the agent's
        if (::mount(name.c_str(), point.c_str(), "ext4", MS_NODEV | MS_NOSUID, "noinit_itable") == 0)
            return {};
        return Error::from_errno("mount " + path);
    }
}

}  // namespace

DiskImage::DiskImage(const std::string& alloc_root, const std::string& alloc_id)
    : disks_dir_(join_path(alloc_root, kDisksDir)),
      mount_point_(join_path(disks_dir_, alloc_id)),
      alloc_dir_(join_path(alloc_root, alloc_id)) {}

Status DiskImage::create(int64_t size_mb) const {
    if (path_exists(image())) return {};        // trusted path: the agent's
    DROVER_CHECK(make_dirs(disks_dir_, 0700));  // trusted path: the agent's
    DROVER_TRY(const auto disks, Directory::open(disks_dir_));
    const std::string name = image().substr(disks_dir_.size()), fresh = name + ".new";
    DROVER_CHECK(disks.remove(fresh));
    DROVER_TRY(const auto file, disks.create(fresh, {}));
    Status made = size_image(file.get(), size_mb);
    if (made) made = format_image(disks_dir_ + fresh, size_mb);
    if (made) return disks.rename(fresh, disks, name);
    DROVER_CHECK(disks.remove(fresh));
    return made;
}

Status DiskImage::mount() const {
    if (has_mount(alloc_dir_)) return {};
    for (const auto& dir : {mount_point_, alloc_dir_})
        DROVER_CHECK(make_dirs(dir, 0700));  // trusted path: the agent's
    if (!has_mount(mount_point_)) DROVER_CHECK(mount_image(image(), mount_point_));
    DROVER_TRY(const auto top, Directory::open(mount_point_));
    DROVER_CHECK(top.ensure_dir("scratch", {0700}));
    DROVER_TRY(const auto files, top.ensure_dir("files", {0700}));
    // trusted path: the agent's
    if (::mount(files.self().proc_path().c_str(), alloc_dir_.c_str(), nullptr, MS_BIND, nullptr) != 0)
        return Error::from_errno("mount " + alloc_dir_);
    // Otherwise each mount below the allocation would appear a second time below the image's mount point.
    // trusted path: the agent's
    if (::mount(nullptr, mount_point_.c_str(), nullptr, MS_PRIVATE, nullptr) != 0)
        return Error::from_errno("mount " + mount_point_);
    return {};
}

Status DiskImage::remove() const {
    const auto disks = Directory::open(disks_dir_);
    if (!disks) return disks.error().code() == Code::NotFound ? Status() : disks.error();
    const std::string name = mount_point_.substr(disks_dir_.size());
    if (has_mount(mount_point_)) DROVER_CHECK(unmount_below(mount_point_));
    for (const char* suffix : {"", ".img.new", ".img"}) DROVER_CHECK(disks->remove_empty(name + suffix));
    return {};
}

std::optional<uint64_t> DiskImage::used_bytes() const {
    struct statvfs fs {};
    // trusted path: the agent's
    if (!has_mount(mount_point_) || ::statvfs(mount_point_.c_str(), &fs) != 0) return std::nullopt;
    return (fs.f_blocks - fs.f_bfree) * fs.f_frsize;
}

void DiskImage::release_unused_space() const {
    // FITRIM and its argument (start, length, smallest extent). <linux/fs.h> conflicts with <sys/mount.h>.
    using TrimRange = std::array<uint64_t, 3>;
    TrimRange everything = {0, UINT64_MAX, 0};
    const auto dir = open_own(mount_point_, O_RDONLY | O_DIRECTORY);
    if (!dir || !has_mount(mount_point_)) return;
    if (::syncfs(dir->get()) != 0 || ::ioctl(dir->get(), _IOWR('X', 121, TrimRange), everything.data()) != 0)
        log::warn("client", "the disk stays reserved until its allocation is collected",
                  {{"error", Error::from_errno("trim " + mount_point_).message()}});
}

void mount_disk_images(const std::string& alloc_root) {
    constexpr std::string_view kSuffix = ".img";
    // trusted path: the agent's
    for (const auto& name : list_dir(join_path(alloc_root, kDisksDir)).value_or(std::vector<std::string>())) {
        if (!name.ends_with(kSuffix)) continue;
        if (const auto mounted = DiskImage(alloc_root, name.substr(0, name.size() - kSuffix.size())).mount();
            !mounted)
            log::error("client", "cannot mount an allocation's disk", {{"error", mounted.error().message()}});
    }
}

}  // namespace drover::agent
