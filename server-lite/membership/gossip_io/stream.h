// SPDX-License-Identifier: Apache-2.0
// One request and one response over TCP, each with a 4-byte big-endian length prefix. A peer that is too slow
// or announces too many bytes is disconnected. Runs on the io_context's thread.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/result.h"

namespace drover::server::gossip {

class Stream : public std::enable_shared_from_this<Stream> {
 public:
    using Done = std::function<void(Result<std::string> bytes)>;
    explicit Stream(boost::asio::ip::tcp::socket socket)
        : socket_(std::move(socket)), timer_(socket_.get_executor()) {}

    static void call(boost::asio::io_context& io, const boost::asio::ip::tcp::endpoint& peer,
                     std::string request, Done done);
    // Reads one request, passes it (or the read error) to `answer`, and sends the result as the response. The
    // stream keeps itself alive until it has finished.
    void serve(std::function<std::string(Result<std::string>)> answer);

 private:
    void begin();  // one deadline covers the whole exchange
    void read(Done done);
    void write(std::string bytes, std::function<void(const boost::system::error_code&)> done);
    void close();

    boost::asio::ip::tcp::socket socket_;
    boost::asio::steady_timer timer_;
    std::array<unsigned char, 4> length_{};
    std::string in_, out_;
};

}  // namespace drover::server::gossip
