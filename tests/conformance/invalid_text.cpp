// SPDX-License-Identifier: Apache-2.0
// Lets a test plugin send text that is not UTF-8, which the SDK would repair: replaces sendmsg(2) with a
// version that turns "85~C" into its Latin-1 form with a degree sign.
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

extern "C" ssize_t sendmsg(int fd, const msghdr* message, int flags) {
    for (size_t i = 0; i < message->msg_iovlen; ++i)
        if (void* found = ::memmem(message->msg_iov[i].iov_base, message->msg_iov[i].iov_len, "85~C", 4))
            static_cast<char*>(found)[2] = '\xb0';
    return ::syscall(SYS_sendmsg, fd, message, flags);
}
