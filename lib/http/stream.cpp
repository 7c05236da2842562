// SPDX-License-Identifier: Apache-2.0
#include "http/stream.h"

#include <boost/asio/dispatch.hpp>
#include <boost/asio/error.hpp>

namespace drover::http {

namespace asio = boost::asio;
using boost::system::error_code;

Stream::State::State(const executor_type& executor, Connection given)
    : on(executor), connection(std::move(given)), socket(executor) {
    error_code error;
    socket.assign(connection.fd(), error);  // if this fails, the first wait on the socket fails too
}

void Stream::State::close() {
    if (socket.is_open()) socket.release();
    connection = Connection();
}

void Stream::State::complete(Handler handler, error_code error, size_t bytes) {
    asio::post(on, [handler = std::move(handler), error, bytes]() mutable {
        const auto where = asio::get_associated_executor(handler);
        asio::dispatch(where, [handler = std::move(handler), error, bytes]() mutable {
            std::move(handler)(error, bytes);
        });
    });
}

// Runs the non-blocking I/O operation `once`. If it would block, retries when the socket is ready.
template <class Try>
void Stream::State::attempt(Try once, Handler handler) {
    if (!connection) return complete(std::move(handler), asio::error::operation_aborted, 0);
    const Result<IoResult> io = once(connection);
    if (!io) return complete(std::move(handler), asio::error::connection_reset, 0);
    if (io->wait_for == 0)
        return complete(std::move(handler), io->bytes > 0 ? error_code() : asio::error::eof, io->bytes);
    const auto event = io->wait_for == POLLOUT ? asio::posix::stream_descriptor::wait_write
                                               : asio::posix::stream_descriptor::wait_read;
    socket.async_wait(
        event, [self = shared_from_this(), once, handler = std::move(handler)](error_code error) mutable {
            if (error) return self->complete(std::move(handler), error, 0);
            self->attempt(once, std::move(handler));
        });
}

Stream::Stream(const executor_type& on, Connection connection)
    : state_(std::make_shared<State>(on, std::move(connection))) {}

Stream::~Stream() {
    close();
}

Stream::executor_type Stream::get_executor() const {
    return state_->on;
}

void Stream::stop_waiting() {
    error_code ignored;
    state_->socket.cancel(ignored);
}

void Stream::finish_writing() {
    if (state_ && state_->connection) state_->connection.finish_writing();
}

void Stream::close() {
    if (state_) state_->close();
}

int Stream::fd() const {
    return state_ ? state_->connection.fd() : -1;
}

void Stream::read(asio::mutable_buffer to, Handler handler) {
    if (to.size() == 0) return state_->complete(std::move(handler), {}, 0);
    state_->attempt([to](Connection& from) { return from.read(static_cast<char*>(to.data()), to.size()); },
                    std::move(handler));
}

void Stream::write(asio::const_buffer from, Handler handler) {
    if (from.size() == 0) return state_->complete(std::move(handler), {}, 0);
    state_->attempt(
        [from](Connection& to) {
            return to.write({static_cast<const char*>(from.data()), from.size()});
        },
        std::move(handler));
}

void beast_close_socket(Stream& stream) {
    stream.close();
}

void teardown(boost::beast::role_type, Stream& stream, error_code& error) {
    stream.finish_writing();
    error = {};
}

}  // namespace drover::http
