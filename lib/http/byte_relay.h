// SPDX-License-Identifier: Apache-2.0
// Copies bytes from one Asio stream to another. A bidirectional relay uses two of these on one strand.
#pragma once
#include <array>
#include <functional>

#include <boost/asio/write.hpp>

namespace drover::http {

enum class RelayEnd { Eof, ReadFailed, WriteFailed };

template <class Stream, size_t kBufferBytes>
class ByteRelay {
 public:
    // A callback that runs once when copying stops. It must hold references that keep the relay and both
    // streams alive until then.
    using Done = std::function<void(RelayEnd)>;

    ByteRelay(Stream& from, Stream& to) : from_(from), to_(to) {}

    void run(Done done) {
        from_.async_read_some(
            buffer(), [this, done = std::move(done)](boost::system::error_code error, size_t size) mutable {
                if (error)
                    return done(error == boost::asio::error::eof ? RelayEnd::Eof : RelayEnd::ReadFailed);
                if (discarding_) return run(std::move(done));
                write_and_run({buffer_.data(), size}, std::move(done));
            });
    }

    // Writes `bytes` to the destination, then starts copying as run() does. The buffer must stay valid until
    // it has been written.
    void write_and_run(boost::asio::const_buffer bytes, Done done) {
        writing_ = true;
        boost::asio::async_write(
            to_, bytes, [this, done = std::move(done)](boost::system::error_code error, size_t) mutable {
                writing_ = false;
                error ? done(RelayEnd::WriteFailed) : run(std::move(done));
            });
    }

    // Drops further input instead of copying it.
    void discard() { discarding_ = true; }
    bool writing() const { return writing_; }
    // Returns the relay's copy buffer, which the caller may use for its own data until copying starts.
    boost::asio::mutable_buffer buffer() { return boost::asio::buffer(buffer_); }

 private:
    Stream& from_;
    Stream& to_;
    std::array<char, kBufferBytes> buffer_;
    bool writing_ = false;
    bool discarding_ = false;
};

}  // namespace drover::http
