// SPDX-License-Identifier: Apache-2.0
#include "agent/logd/common.h"

#include <dirent.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/sys/open_files.h"
#include "base/sys/unix_socket.h"

namespace drover::logd {
namespace {

constexpr long kNoteBytesMax = 256 << 10;
constexpr size_t kConnectionsMax = 64;

bool same_fifo(int fd, const StreamHeader& header) {
    struct stat st {};
    return ::fstat(fd, &st) == 0 && S_ISFIFO(st.st_mode) && st.st_dev == header.fifo_dev &&
           st.st_ino == header.fifo_ino;
}

// What another process has open is looked at through O_PATH first: opening a device does something to it.
int open_checked(const char* path, const StreamHeader& header) {
    int handle = ::open(path, O_PATH | O_CLOEXEC);
    if (handle < 0) return -1;
    int fd = -1;
    errno = ESTALE;
    if (same_fifo(handle, header)) {
        sys::Text<48> self;
        self.add("/proc/self/fd/").add(handle);
        fd = ::open(self.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC);
    }
    int saved = errno;
    ::close(handle);
    errno = saved;
    return fd;
}

}  // namespace

void note(const Home& home, const char* who, const char* what, const char* detail, int error_number) {
    int fd = ::openat(home.fd, kNoteFile, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) return;
    if (::lseek(fd, 0, SEEK_END) > kNoteBytesMax && ::ftruncate(fd, 0) != 0) return void(::close(fd));
    sys::Text<1024> line;
    line.add(sys::unix_ns()).add(" ").add(who).add(" ").add(::getpid()).add(": ").add(what);
    if (detail && *detail) line.add(" ").add(detail);
    if (error_number) line.add(": ").add(::strerrorname_np(error_number));
    line.add("\n");
    ssize_t n = ::write(fd, line.c_str(), line.size());
    static_cast<void>(n);
    ::close(fd);
}

int take_lock(const Home& home, const char* name, IfTaken if_taken) {
    int fd = ::openat(home.fd, name, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) return -1;
    bool locked = false;
    do locked = ::flock(fd, if_taken == IfTaken::Wait ? LOCK_EX : LOCK_EX | LOCK_NB) == 0;
    while (!locked && errno == EINTR);
    if (!locked) return ::close(fd), -1;
    sys::Text<32> pid;
    pid.add(::getpid()).add("\n");
    if (::ftruncate(fd, 0) != 0 || ::pwrite(fd, pid.c_str(), pid.size(), 0) < 0)
        note(home, "logd", "write", name, errno);
    return fd;
}

void calm_process() {
    sigset_t all;
    sigfillset(&all);
    ::sigprocmask(SIG_SETMASK, &all, nullptr);  // only SIGKILL and our own Stop end logd
    sys::write_small_at(AT_FDCWD, "/proc/self/oom_score_adj", "-900");
    sys::raise_open_files();
}

int load_stream(const Home& home, const char* who, uint32_t key, StreamSlot* slot) {
    const char* wrong = read_stream(home.streams, key, slot);
    if (!wrong) return 0;
    const int error_number = errno;
    if (error_number != ENOENT) note(home, who, wrong, "", error_number);
    return error_number;
}

std::vector<uint32_t> stream_keys(const Home& home) {
    std::vector<uint32_t> keys;
    const uint32_t slots = stream_slots(home.streams);
    uint32_t magic = 0;
    for (uint32_t key = 0; key < slots; ++key)
        if (::pread(home.streams, &magic, sizeof magic, stream_offset(key)) == sizeof magic && magic != 0)
            keys.push_back(key);
    return keys;
}

int open_fifo(const Home& home, const StreamView& view, const char* other_lock) {
    int fd = ::open(view.fifo, O_RDWR | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);  // in the agent's own directory
    if (fd >= 0 && !same_fifo(fd, view.header)) {
        ::close(fd);
        fd = -1;
    }
    char other[32];  // the pid in the lock's file
    if (fd < 0 && sys::read_small_at(home.fd, other_lock, other, sizeof other) > 0) {
        // The path is gone or another's; the pipe may still be in the hands of the other process.
        sys::Text<48> list;
        list.add("/proc/").add(std::strtol(other, nullptr, 10)).add("/fd");
        DIR* dir = ::opendir(list.c_str());
        while (dirent* entry = dir ? ::readdir(dir) : nullptr) {
            if (entry->d_name[0] == '.') continue;
            sys::Text<96> path;
            path.add(list.c_str()).add("/").add(entry->d_name);
            fd = open_checked(path.c_str(), view.header);
            if (fd >= 0) break;
        }
        if (dir) ::closedir(dir);
        if (fd < 0) errno = ENOENT;
    }
    // Bigger is only better; refusals do not matter. The kernel makes it anew also for the size that it has.
    if (fd >= 0 && ::fcntl(fd, F_GETPIPE_SZ) < kPipeBytes) ::fcntl(fd, F_SETPIPE_SZ, kPipeBytes);
    return fd;
}

bool Server::listen(const Home& home, const char* name) {
    listen_fd_ = sys::listen_at(home.fd, name, 32);
    return listen_fd_ >= 0;
}

int Server::accept() {
    int fd = ::accept4(listen_fd_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (fd < 0) return -1;
    if (!sys::peer_allowed(fd) || connections_.size() >= kConnectionsMax) return ::close(fd), -1;
    connections_.push_back(Connection{});
    connections_.back().fd = fd;
    return fd;
}

int Server::read(Connection& connection, RequestFrame* frame) {
    ssize_t n = ::recv(connection.fd, connection.bytes + connection.used,
                       sizeof connection.bytes - connection.used, MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return 0;
    if (n <= 0) return close(connection), -1;
    connection.used += static_cast<size_t>(n);
    if (connection.used < sizeof connection.bytes) return 0;
    std::memcpy(frame, connection.bytes, sizeof *frame);
    connection.used = 0;
    if (!request_ok(*frame)) return close(connection), -1;
    return 1;
}

void Server::send(Connection& connection, const Reply& reply) {
    if (connection.fd < 0) return;
    if (::send(connection.fd, &reply, sizeof reply, MSG_DONTWAIT | MSG_NOSIGNAL) !=
        static_cast<ssize_t>(sizeof reply))
        close(connection);
}

void Server::close(Connection& connection) {
    if (connection.fd >= 0) ::close(connection.fd);
    connection.fd = -1;
}

void Server::sweep() {
    std::erase_if(connections_, [](const Connection& connection) { return connection.fd < 0; });
}

}  // namespace drover::logd
