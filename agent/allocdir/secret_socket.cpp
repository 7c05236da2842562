// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/secret_socket.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/directory.h"

namespace drover::agent {

// Binds through /proc/self/fd, because the full path may not fit in sun_path.
Result<UniqueFd> listen_in(const std::string& secrets, const char* name) {
    constexpr int kBacklog = 64;
    DROVER_TRY(const auto dir, Directory::open(secrets));
    DROVER_CHECK(dir.remove(name));
    UniqueFd listening(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    fmt::format_to_n(address.sun_path, sizeof address.sun_path - 1, "{}/{}", dir.self().proc_path(), name);
    // bind() creates the file with the descriptor's mode, so other users never have access.
    if (!listening || ::fchmod(listening.get(), 0600) != 0 ||
        ::bind(listening.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
        return Error::from_errno(name);
    // If only the container image knows the task's UID, the directory is world-readable and the socket must
    // be open to all.
    const mode_t mode = (dir.self().mode & 0004) != 0 ? 0666 : 0600;
    if (dir.self().owner != Owner{::geteuid(), ::getegid()} || mode != 0600) {
        DROVER_TRY(const auto file, dir.find(name));
        if (!S_ISSOCK(file.mode) || file.link_count != 1)
            return make_error(Code::Aborted, "{} was replaced while it was being created", file.path);
        DROVER_CHECK(file.set_permissions({mode, dir.self().owner}));
    }
    if (::listen(listening.get(), kBacklog) != 0) return Error::from_errno(name);
    return listening;
}

}  // namespace drover::agent
