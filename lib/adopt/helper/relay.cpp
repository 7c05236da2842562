// SPDX-License-Identifier: Apache-2.0
// Holds a task's FIFOs open, so that the task gets no SIGPIPE if logmon dies, and then passes its output to
// logd. It needs no agent, buffers nothing, and exits when the FIFOs are removed. If the node goes back to
// Nomad, logd's FIFO has no reader, so the relay takes nothing from Nomad's next logmon.
#include <dirent.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/stat.h>

#include "adopt/helper/commands.h"
#include "base/sys/proc.h"

namespace drover::migrate {
namespace {

constexpr int kCheckIntervalMs = 250;
constexpr int kMissesMax = 2;  // after one miss, logmon may still be opening the FIFO
constexpr size_t kSpliceBytes = 1 << 20;

struct RelayedStream {
    int from, to;
    int misses = 0;  // consecutive checks at which output was waiting and logmon did not have the FIFO open
};

// A live logmon also stops reading when the last writer closes the FIFO, as a restarting driver plugin does.
bool has_open(DIR* descriptors, const struct stat& fifo) {
    if (!descriptors) return false;
    ::rewinddir(descriptors);
    struct stat file {};
    while (const dirent* entry = ::readdir(descriptors))
        if (::fstatat(::dirfd(descriptors), entry->d_name, &file, 0) == 0 && file.st_ino == fifo.st_ino &&
            file.st_dev == fifo.st_dev)
            return true;
    return false;
}

// Returns false once the FIFO has been removed.
bool serve(RelayedStream& stream, DIR* logmon, int epoll) {
    struct stat fifo {};
    if (::fstat(stream.from, &fifo) != 0 || !S_ISFIFO(fifo.st_mode)) return false;
    if (stream.misses < kMissesMax) {
        int waiting = 0;
        ::ioctl(stream.from, FIONREAD, &waiting);
        stream.misses = waiting > 0 && !has_open(logmon, fifo) ? stream.misses + 1 : 0;
        if (stream.misses < kMissesMax) return fifo.st_nlink > 0;
        epoll_event event{.events = EPOLLIN | EPOLLOUT | EPOLLET, .data = {}};
        ::epoll_ctl(epoll, EPOLL_CTL_ADD, stream.from, &event);
        ::epoll_ctl(epoll, EPOLL_CTL_ADD, stream.to, &event);
    }
    while (::splice(stream.from, nullptr, stream.to, nullptr, kSpliceBytes, SPLICE_F_NONBLOCK) > 0) {
    }
    return fifo.st_nlink > 0;
}

}  // namespace

int relay_logs() {
    ::signal(SIGPIPE, SIG_IGN);
    const int epoll = ::epoll_create1(0);
    if (epoll < 0) return 1;
    if (const pid_t child = ::fork(); child != 0) return child < 0 ? 1 : 0;
    DIR* const logmon = ::fdopendir(3);
    RelayedStream streams[] = {{.from = 4, .to = 5}, {.from = 6, .to = 7}};
    for (;;) {
        bool needed = false;
        for (auto& stream : streams) needed = serve(stream, logmon, epoll) || needed;
        if (!needed) return 0;
        epoll_event events[4];
        ::epoll_wait(epoll, events, 4, kCheckIntervalMs);
    }
}

}  // namespace drover::migrate
