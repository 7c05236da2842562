// SPDX-License-Identifier: Apache-2.0
// DNS lookups. getaddrinfo(3) has no timeout and cannot be interrupted, so each lookup runs on a detached
// thread that the caller can abandon.
#pragma once
#include <sys/socket.h>

#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "http/canceller.h"

namespace drover::http {

struct Address {
    sockaddr_storage storage{};
    socklen_t size = 0;

    const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
    std::string text() const;  // returns "127.0.0.1:80", "[::1]:80" or the path of a Unix socket
};

Result<Address> unix_address(const std::string& path);
// Parses an IP address literal. Returns nothing for a host name.
std::vector<Address> numeric_address(const std::string& host, uint16_t port);

class Lookup {
 public:
    static Result<Lookup> start(const std::string& host, uint16_t port, Canceller* canceller);
    int fd() const { return done_.get(); }      // readable when the lookup has finished
    Result<std::vector<Address>> take() const;  // call once fd() is readable

 private:
    struct Shared;
    Lookup(std::shared_ptr<Shared> shared, Socket done)
        : shared_(std::move(shared)), done_(std::move(done)) {}
    std::shared_ptr<Shared> shared_;
    Socket done_;
};

}  // namespace drover::http
