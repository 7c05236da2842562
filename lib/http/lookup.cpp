// SPDX-License-Identifier: Apache-2.0
#include "http/lookup.h"

#include <netdb.h>
#include <netinet/in.h>
#include <sys/un.h>

#include <atomic>
#include <mutex>
#include <system_error>
#include <thread>

#include "http/connection.h"
#include "http/limits.h"

namespace drover::http {
namespace {

std::atomic<int> lookups = 0;

int find(const std::string& host, uint16_t port, int flags, std::vector<Address>& out) {
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = flags | AI_NUMERICSERV;
    addrinfo* found = nullptr;
    const int error = ::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found);
    if (error != 0) return error;
    for (const addrinfo* entry = found; entry; entry = entry->ai_next) {
        Address address;
        std::memcpy(&address.storage, entry->ai_addr, entry->ai_addrlen);
        address.size = entry->ai_addrlen;
        out.push_back(address);
    }
    ::freeaddrinfo(found);
    return 0;
}

}  // namespace

std::string Address::text() const {
    if (storage.ss_family == AF_UNIX) return reinterpret_cast<const sockaddr_un&>(storage).sun_path;
    char host[NI_MAXHOST] = "?", port[NI_MAXSERV] = "?";
    ::getnameinfo(get(), size, host, sizeof host, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV);
    return fmt::format("{}:{}", storage.ss_family == AF_INET6 ? fmt::format("[{}]", host) : host, port);
}

Result<Address> unix_address(const std::string& path) {
    Address address;
    auto& where = reinterpret_cast<sockaddr_un&>(address.storage);
    if (path.size() >= sizeof where.sun_path)
        return make_error(Code::InvalidArgument, "the socket's path \"{}\" is longer than {} bytes", path,
                          sizeof where.sun_path - 1);
    where.sun_family = AF_UNIX;
    std::memcpy(where.sun_path, path.data(), path.size());
    address.size = sizeof where;
    return address;
}

std::vector<Address> numeric_address(const std::string& host, uint16_t port) {
    std::vector<Address> out;
    find(host, port, AI_NUMERICHOST, out);
    return out;
}

struct Lookup::Shared {
    std::mutex mutex;
    int error = 0;
    std::vector<Address> found;
};

Result<Lookup> Lookup::start(const std::string& host, uint16_t port, Canceller* canceller) {
    int ends[2];
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return Error::from_errno("socketpair");
    UniqueFd notify(ends[0]);
    Socket done(UniqueFd(ends[1]), canceller);
    if (lookups.fetch_add(1) >= kLookupsMax) {
        --lookups;
        return Error(Code::ResourceExhausted,
                     fmt::format("lookup {}: {} other DNS lookups are pending", host, kLookupsMax),
                     Retry::Yes);
    }
    auto shared = std::make_shared<Shared>();
    try {
        std::thread([shared, host, port, notify = std::move(notify)] {
            std::vector<Address> found;
            const int error = find(host, port, 0, found);
            --lookups;
            std::lock_guard lock(shared->mutex);
            shared->error = error;
            shared->found = std::move(found);
        }).detach();  // the thread closes `notify` when it exits, which wakes the caller
    } catch (const std::system_error& error) {
        --lookups;
        return make_error(Code::ResourceExhausted, "lookup {}: {}", host, error.what());
    }
    return Lookup(std::move(shared), std::move(done));
}

Result<std::vector<Address>> Lookup::take() const {
    std::lock_guard lock(shared_->mutex);
    if (shared_->error != 0) return Error(Code::Unavailable, ::gai_strerror(shared_->error), Retry::Yes);
    return std::move(shared_->found);
}

}  // namespace drover::http
