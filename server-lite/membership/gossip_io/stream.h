// SPDX-License-Identifier: Apache-2.0
// One question and one answer over TCP, each after its length (4 bytes, big-endian). Whoever is too
// slow, or announces too much, is cut off. All on the thread that runs the io_context.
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

    static void ask(boost::asio::io_context& io, const boost::asio::ip::tcp::endpoint& whom,
                    std::string question, Done done);
    // `answer` is given the question, or why there is none; what it returns is sent. The stream lives
    // until then.
    void serve(std::function<std::string(Result<std::string>)> answer);

 private:
    void begin();  // the time that all of it may take
    void read(Done done);
    void write(std::string bytes, std::function<void(const boost::system::error_code&)> done);
    void close();

    boost::asio::ip::tcp::socket socket_;
    boost::asio::steady_timer timer_;
    std::array<unsigned char, 4> length_{};
    std::string in_, out_;
};

}  // namespace drover::server::gossip
