// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/gossip_io/stream.h"

#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "server-lite/membership/gossip/limits.h"

namespace drover::server::gossip {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;
constexpr std::chrono::seconds kWholeTime{10};

Error failed(const error_code& error) {
    if (error == asio::error::operation_aborted)
        return make_error(Code::DeadlineExceeded, "no answer within {} s", kWholeTime.count());
    if (error == asio::error::eof) return make_error(Code::Unavailable, "the connection was closed");
    return make_error(Code::Unavailable, "{}", error.message());
}

}  // namespace

void Stream::begin() {
    timer_.expires_after(kWholeTime);
    timer_.async_wait([weak = weak_from_this()](const error_code& error) {
        if (auto self = weak.lock(); self && !error) self->close();
    });
}

void Stream::close() {
    error_code ignored;
    socket_.close(ignored);
}

void Stream::read(Done done) {
    asio::async_read(
        socket_, asio::buffer(length_), [self = shared_from_this(), done](const error_code& error, size_t) {
            if (error) return done(failed(error));
            size_t bytes = 0;
            for (const unsigned char part : self->length_) bytes = bytes << 8 | part;
            if (bytes > kWholeBytesMax)
                return done(
                    make_error(Code::ResourceExhausted, "it is too long, or no message of drover's servers"));
            self->in_.resize(bytes);
            asio::async_read(self->socket_, asio::buffer(self->in_),
                             [self, done](const error_code& failure, size_t) {
                                 if (failure) return done(failed(failure));
                                 done(std::move(self->in_));
                             });
        });
}

void Stream::write(std::string bytes, std::function<void(const error_code&)> done) {
    out_.clear();
    for (const int shift : {24, 16, 8, 0}) out_ += static_cast<char>(bytes.size() >> shift & 0xff);
    out_ += bytes;
    asio::async_write(socket_, asio::buffer(out_),
                      [self = shared_from_this(), done = std::move(done)](const error_code& error, size_t) {
                          done(error);
                      });
}

void Stream::ask(asio::io_context& io, const asio::ip::tcp::endpoint& whom, std::string question, Done done) {
    auto stream = std::make_shared<Stream>(asio::ip::tcp::socket(io));
    stream->begin();
    stream->socket_.async_connect(whom, [stream, question = std::move(question),
                                         done = std::move(done)](const error_code& error) mutable {
        if (error) return done(failed(error));
        stream->write(std::move(question), [stream, done = std::move(done)](const error_code& failure) {
            if (failure) return done(failed(failure));
            stream->read(done);
        });
    });
}

void Stream::serve(std::function<std::string(Result<std::string>)> answer) {
    begin();
    read([self = shared_from_this(), answer = std::move(answer)](Result<std::string> question) {
        self->write(answer(std::move(question)), [self](const error_code&) { self->close(); });
    });
}

}  // namespace drover::server::gossip
