// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/secret_socket.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/allocdir/beneath.h"

namespace drover::agent {

// By the folder's descriptor, since the address of a socket is shorter than many a path.
Result<UniqueFd> listen_in(const std::string& secrets, const char* name) {
    constexpr int kWaitingMax = 64;
    const UniqueFd folder(::open(secrets.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    struct stat st {};
    if (!folder || ::fstat(folder.get(), &st) != 0) return Error::from_errno(secrets);
    if (::unlinkat(folder.get(), name, 0) != 0 && errno != ENOENT) return Error::from_errno(name);
    UniqueFd listening(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    fmt::format_to_n(address.sun_path, sizeof address.sun_path - 1, "/proc/self/fd/{}/{}", folder.get(),
                     name);
    // The mode of the descriptor is that with which the file is made: it is never open to others.
    if (!listening || ::fchmod(listening.get(), 0600) != 0 ||
        ::bind(listening.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
        return Error::from_errno(name);
    // Of an image's user only the image knows the number: there all who get into the folder may ask.
    const mode_t mode = (st.st_mode & 0004) != 0 ? 0666 : 0600;
    if (st.st_uid != ::geteuid() || st.st_gid != ::getegid() || mode != 0600) {
        const UniqueFd file(::openat(folder.get(), name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
        struct stat made {};
        if (!file || ::fstat(file.get(), &made) != 0 || !S_ISSOCK(made.st_mode))
            return Error::from_errno(name);
        DROVER_CHECK(give(file, {st.st_uid, st.st_gid}, mode, name));
    }
    if (::listen(listening.get(), kWaitingMax) != 0) return Error::from_errno(name);
    return listening;
}

}  // namespace drover::agent
