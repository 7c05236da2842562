// SPDX-License-Identifier: Apache-2.0
#include "agent/init/sockets.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "agent/init/command.h"

namespace drover::init {
namespace {

// The directory's own path can be too long for an address.
UniqueFd open_socket(const char* file, int (*attach)(int, const sockaddr*, socklen_t)) {
    // trusted path: opened as the task
    const UniqueFd directory(::open(secrets_path("").c_str(), O_PATH | O_CLOEXEC));
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    ("/proc/self/fd/" + std::to_string(directory.get()) + "/" + file)
        .copy(address.sun_path, sizeof address.sun_path - 1);
    UniqueFd socket(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (attach(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) return {};
    return socket;
}

// One direction of the relay. It never blocks, so that unread output does not hold up signs of life.
struct Direction {
    int from, to;
    std::string held;

    pollfd wait_entry() const { return held.empty() ? pollfd{from, POLLIN, 0} : pollfd{to, POLLOUT, 0}; }
    // Returns false at the end.
    bool step() {
        std::array<char, 64U << 10> buffer{};
        const bool reads = held.empty();
        const ssize_t size =
            reads ? ::read(from, buffer.data(), buffer.size()) : ::write(to, held.data(), held.size());
        if (size <= 0) return size < 0 && errno == EAGAIN;
        reads ? held.assign(buffer.data(), static_cast<size_t>(size))
              : held.erase(0, static_cast<size_t>(size));
        return true;
    }
};

}  // namespace

UniqueFd listen_on(const char* file) {
    ::unlink(secrets_path(file).c_str());  // trusted path: removed as the task
    const mode_t mask = ::umask(0077);
    auto socket = open_socket(file, ::bind);
    ::umask(mask);
    return ::listen(socket.get(), 4) == 0 ? std::move(socket) : UniqueFd();
}

UniqueFd connect_to(const char* file) {
    return open_socket(file, ::connect);
}

int relay_session(const char* file) {
    const auto socket = connect_to(file);
    if (!socket) fail("cannot attach to the session");
    ::fcntl(STDOUT_FILENO, F_SETFL, ::fcntl(STDOUT_FILENO, F_GETFL) | O_NONBLOCK);
    std::array directions = {Direction{STDIN_FILENO, socket.get(), ""},
                             Direction{socket.get(), STDOUT_FILENO, ""}};
    while (true) {
        std::array entries = {directions[0].wait_entry(), directions[1].wait_entry()};
        ::poll(entries.data(), entries.size(), -1);
        for (size_t at = 0; at < entries.size(); ++at)
            if (entries[at].revents != 0 && !directions[at].step()) return 0;
    }
}

}  // namespace drover::init
