// SPDX-License-Identifier: Apache-2.0
// Noticing that the other end of a connection is gone when nobody reads from it just now.
#pragma once
#include <linux/sockios.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <chrono>

namespace drover::api {

constexpr std::chrono::milliseconds kHangupInterval{500};

// The peer has closed or reset, also when there is unread data before that.
inline bool hung_up(int fd) {
    pollfd entry{fd, POLLRDHUP, 0};
    return ::poll(&entry, 1, 0) > 0 && (entry.revents & (POLLRDHUP | POLLHUP | POLLERR)) != 0;
}

// The peer's machine has taken all that was written.
inline bool all_sent(int fd) {
    int left = 0;
    return ::ioctl(fd, SIOCOUTQ, &left) != 0 || left == 0;
}

}  // namespace drover::api
