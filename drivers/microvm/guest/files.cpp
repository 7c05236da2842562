// SPDX-License-Identifier: Apache-2.0
// Writes the files that the host sends. Each replaces the previous one atomically.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "drivers/microvm/guest/guest.h"

namespace drover::microvm::guest {
namespace {

struct Incoming {
    FileInfo info;
    std::string path, link_target;
    int parent = -1, file = -1;

    const char* name() const { return path.c_str() + path.rfind('/') + 1; }
} incoming;

// Follows no symlinks, with which an unprivileged task could redirect root's writes.
int open_parent(const std::string& path, bool create) {
    constexpr int kFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    int dir = ::open("/", kFlags);
    for (size_t begin = 1, end; dir >= 0 && (end = path.find('/', begin)) != std::string::npos;
         begin = end + 1) {
        const std::string name = path.substr(begin, end - begin);
        if (create) ::mkdirat(dir, name.c_str(), 0755);
        const int next = ::openat(dir, name.c_str(), kFlags);
        ::close(dir);
        dir = next;
    }
    return dir;
}

bool begin_file(std::string_view payload) {
    incoming = {};
    incoming.info = take<FileInfo>(payload).value_or(FileInfo());
    incoming.path = payload;
    incoming.parent = open_parent(incoming.path, true);
    if (incoming.parent < 0) return false;
    if (S_ISDIR(incoming.info.mode)) {
        ::unlinkat(incoming.parent, incoming.name(), 0);
        ::mkdirat(incoming.parent, incoming.name(), 0700);
        incoming.file = ::openat(incoming.parent, incoming.name(), O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        return incoming.file >= 0;
    }
    ::unlinkat(incoming.parent, kTemporary, 0);
    if (S_ISLNK(incoming.info.mode)) return true;
    incoming.file = ::openat(incoming.parent, kTemporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return incoming.file >= 0;
}

bool append_to_file(std::string_view bytes) {
    if (S_ISLNK(incoming.info.mode)) {
        incoming.link_target += bytes;
        return true;
    }
    while (!bytes.empty()) {
        const ssize_t written = ::write(incoming.file, bytes.data(), bytes.size());
        if (written <= 0) return false;
        bytes.remove_prefix(static_cast<size_t>(written));
    }
    return true;
}

bool end_file() {
    const FileInfo& info = incoming.info;
    if (S_ISLNK(info.mode)) {
        if (::symlinkat(incoming.link_target.c_str(), incoming.parent, kTemporary) != 0) return false;
    } else {
        const timespec time{info.modified_ns / 1'000'000'000, info.modified_ns % 1'000'000'000};
        const timespec times[2] = {time, time};
        ::futimens(incoming.file, times);
        if (::fchown(incoming.file, info.uid, info.gid) != 0 ||
            ::fchmod(incoming.file, info.mode & 07777) != 0)
            return false;
        ::close(incoming.file);
    }
    if (!S_ISDIR(info.mode) && ::renameat(incoming.parent, kTemporary, incoming.parent, incoming.name()) != 0)
        return false;
    ::close(incoming.parent);
    note_received(incoming.path);
    return true;
}

// A directory stays if the task has put files into it.
void remove_file(const std::string& path) {
    const int parent = open_parent(path, false);
    const char* name = path.c_str() + path.rfind('/') + 1;
    if (::unlinkat(parent, name, 0) != 0) ::unlinkat(parent, name, AT_REMOVEDIR);
    ::close(parent);
    note_removed(path);
}

}  // namespace

std::string receive_file(const Frame& frame) {
    bool succeeded = true;
    if (frame.type == Message::FileBegin) succeeded = begin_file(frame.payload);
    if (frame.type == Message::FileData) succeeded = append_to_file(frame.payload);
    if (frame.type == Message::FileEnd) succeeded = end_file();
    if (frame.type == Message::Remove) remove_file(std::string(frame.payload));
    return succeeded ? "" : errno_text("copy " + incoming.path + " into the VM");
}

}  // namespace drover::microvm::guest
