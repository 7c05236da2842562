// SPDX-License-Identifier: Apache-2.0
// The UDP and TCP transport for DNS. The handler given to serve() runs on io_context threads and must not
// block.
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
    // Binds the address without serving yet. Port 0 picks a free port. `io` must outlive the server and be
    // stopped before the server is destroyed.
    static Result<std::unique_ptr<Server>> listen(boost::asio::io_context& io, const HostPort& address);
    ~Server();
    uint16_t port() const;

    // Returns the response, or an empty string to send none.
    using Answer = std::function<std::string(std::string_view question, Transport transport)>;
    void serve(Answer answer);  // call once

 private:
    class Impl;
    explicit Server(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::discovery::dns
