// SPDX-License-Identifier: Apache-2.0
// Server: DNS over UDP and TCP on one address. It knows packets and connections only; what is answered comes
// from `answer`, which is called on threads of the io_context and must not block.
#pragma once
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/host_port.h"
#include "base/result.h"

namespace boost::asio {
class io_context;
}

namespace drover::discovery::dns {

enum class Transport { Udp, Tcp };

class Server {
 public:
    // Takes the address and answers nobody yet. Port 0: a free one. Errors name the address. `io` must
    // outlive it, and run no longer when it is destroyed.
    static Result<std::unique_ptr<Server>> listen(boost::asio::io_context& io, const HostPort& address);
    ~Server();
    uint16_t port() const;

    // An empty answer: none is sent.
    using Answer = std::function<std::string(std::string_view question, Transport transport)>;
    void serve(Answer answer);  // once

 private:
    class Impl;
    explicit Server(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::discovery::dns
