// SPDX-License-Identifier: Apache-2.0
// Adapts a Connection to the stream concepts of Asio and Beast, for servers, WebSockets and tunnels. Its
// executor must run one handler at a time.
#pragma once
#include <poll.h>

#include <memory>

#include <boost/asio/any_completion_handler.hpp>
#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/beast/core/role.hpp>

#include "http/connection.h"

namespace drover::http {

class Stream {
 public:
    using executor_type = boost::asio::any_io_executor;
    using Signature = void(boost::system::error_code, size_t);
    using Handler = boost::asio::any_completion_handler<Signature>;

    Stream(const executor_type& on, Connection connection);
    ~Stream();                            // closes the connection
    Stream(Stream&&) noexcept = default;  // the moved-from object may only be closed or destroyed
    Stream(const Stream&) = delete;
    Stream& operator=(const Stream&) = delete;

    executor_type get_executor() const;

    template <class Buffers, class Token>
    auto async_read_some(const Buffers& buffers, Token&& token) {
        return boost::asio::async_initiate<Token, Signature>(
            [this](auto handler, boost::asio::mutable_buffer to) { read(to, Handler(std::move(handler))); },
            token, first<boost::asio::mutable_buffer>(buffers));
    }
    template <class Buffers, class Token>
    auto async_write_some(const Buffers& buffers, Token&& token) {
        return boost::asio::async_initiate<Token, Signature>(
            [this](auto handler, boost::asio::const_buffer from) {
                write(from, Handler(std::move(handler)));
            },
            token, first<boost::asio::const_buffer>(buffers));
    }

    // connection() lets a caller do non-blocking I/O directly. If the I/O would block, the caller uses
    // async_wait(), where `event` is POLLIN or POLLOUT.
    Connection& connection() { return state_->connection; }
    template <class Handler>
    void async_wait(short event, Handler handler) {
        using Socket = boost::asio::posix::stream_descriptor;
        state_->socket.async_wait(event == POLLOUT ? Socket::wait_write : Socket::wait_read,
                                  std::move(handler));
    }
    void stop_waiting();

    void finish_writing();
    void close();    // pending operations complete with operation_aborted
    int fd() const;  // -1 after close()

 private:
    template <class Buffer, class Buffers>
    static Buffer first(const Buffers& buffers) {
        for (auto at = boost::asio::buffer_sequence_begin(buffers);
             at != boost::asio::buffer_sequence_end(buffers); ++at)
            if (Buffer buffer(*at); buffer.size() > 0) return buffer;
        return {};
    }
    void read(boost::asio::mutable_buffer to, Handler handler);
    void write(boost::asio::const_buffer from, Handler handler);

    struct State : std::enable_shared_from_this<State> {
        State(const executor_type& executor, Connection given);
        ~State() { close(); }
        void close();
        void complete(Handler handler, boost::system::error_code error, size_t bytes);
        template <class Try>
        void attempt(Try once, Handler handler);

        const executor_type on;
        Connection connection;
        boost::asio::posix::stream_descriptor socket;  // borrows the connection's fd, only for waiting
    };
    std::shared_ptr<State> state_;
};

// Customization points through which Beast's WebSocket closes the underlying stream.
void beast_close_socket(Stream& stream);
void teardown(boost::beast::role_type role, Stream& stream, boost::system::error_code& error);
template <class Handler>
void async_teardown(boost::beast::role_type role, Stream& stream, Handler&& handler) {
    boost::system::error_code error;
    teardown(role, stream, error);
    boost::asio::post(stream.get_executor(),
                      [done = std::forward<Handler>(handler), error]() mutable { done(error); });
}

}  // namespace drover::http
