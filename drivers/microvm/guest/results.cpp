// SPDX-License-Identifier: Apache-2.0
// Sends the task's changes in /alloc/data to the host. Unchanged files are left out, since other tasks may
// have newer ones.
#include <fcntl.h>
#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/microvm/guest/guest.h"

namespace drover::microvm::guest {
namespace {

std::map<std::string, struct stat, std::greater<>> received;  // a directory follows its contents

int64_t modified_ns(const struct stat& info) {
    return info.st_mtim.tv_sec * 1'000'000'000 + info.st_mtim.tv_nsec;
}

bool is_unchanged(const std::string& path, const struct stat& now) {
    const auto found = received.find(path);
    if (found == received.end()) return false;
    const struct stat& then = found->second;
    return then.st_ino == now.st_ino && then.st_size == now.st_size &&
           modified_ns(then) == modified_ns(now) && then.st_mode == now.st_mode &&
           then.st_uid == now.st_uid && then.st_gid == now.st_gid;
}

void send_content(const char* path, mode_t mode) {
    static char buffer[kWindowBytes];
    const auto forward = [&](ssize_t size) {
        if (size < 0) fail(errno_text(std::string("copy out ") + path));
        send(Message::FileData, 0, {buffer, static_cast<size_t>(size)});
        drain();
        return size > 0;
    };
    if (S_ISLNK(mode)) forward(::readlink(path, buffer, sizeof buffer));
    if (!S_ISREG(mode)) return;
    const int file = ::open(path, O_RDONLY | O_CLOEXEC);
    while (forward(::read(file, buffer, sizeof buffer))) {
    }
    ::close(file);
}

int return_file(const char* path, const struct stat* info, int type, FTW* place) {
    const mode_t mode = type == FTW_NS ? 0 : info->st_mode;
    if (place->level == 0 || (!S_ISREG(mode) && !S_ISDIR(mode) && !S_ISLNK(mode)) ||
        is_unchanged(path, *info) || std::string_view(path + place->base) == kTemporary)
        return 0;
    send(Message::FileBegin, 0, pack(FileInfo{modified_ns(*info), mode, info->st_uid, info->st_gid}, path));
    send_content(path, mode);
    send(Message::FileEnd, 0);
    return 0;
}

}  // namespace

void note_received(const std::string& path) {
    if (path.starts_with(kReturnedDir)) ::lstat(path.c_str(), &received[path]);
}

void note_removed(const std::string& path) {
    received.erase(path);
}

void return_files() {
    for (const auto& [path, then] : received)
        if (struct stat now{};
            ::lstat(path.c_str(), &now) != 0 || ((now.st_mode ^ then.st_mode) & S_IFMT) != 0)
            send(Message::Remove, 0, path);
    constexpr int kOpenDirsMax = 64;
    require(::nftw(std::string(kReturnedDir).c_str(), return_file, kOpenDirsMax, FTW_PHYS) == 0 ||
                errno == ENOENT,
            "read /alloc/data");
}

}  // namespace drover::microvm::guest
