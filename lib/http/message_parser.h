// SPDX-License-Identifier: Apache-2.0
// Beast's HTTP/1.1 parser with plain strings as storage. Beast's own message
// classes throw for a header of more than 64 KiB.
#pragma once
#include <string>
#include <string_view>

#include <boost/beast/http/basic_parser.hpp>

#include "base/files.h"
#include "http/headers.h"

namespace drover::http {

struct ParsedMessage {
    std::string method, target;  // of a request
    int status = 0;              // of a response
    int version = 0;             // 10 or 11
    Headers headers;             // without trailers
    std::string body;            // the caller may take it in pieces
};

template <bool IsRequest>
class MessageParser final : public boost::beast::http::basic_parser<IsRequest> {
 public:
    // Parsing fails with Beast's header_limit error if the start line and headers exceed `head_bytes_max`.
    explicit MessageParser(size_t head_bytes_max) : head_bytes_max_(head_bytes_max) {
        this->header_limit(static_cast<uint32_t>(head_bytes_max));
        this->body_limit(boost::none);
    }

    ParsedMessage message;
    int body_fd = -1;     // if set, receives the body instead of `message`
    Status body_written;  // explains a parse error that `body_fd` caused

 private:
    using Text = boost::beast::string_view;
    using ErrorCode = boost::system::error_code;

    static std::string_view view(Text text) { return {text.data(), text.size()}; }

    // Beast's limit applies only to the input that it has not consumed yet.
    void count_line(size_t bytes, ErrorCode& error) {
        head_bytes_ += bytes + 2;
        if (head_bytes_ > head_bytes_max_) error = boost::beast::http::error::header_limit;
    }

    void on_request_impl(boost::beast::http::verb, Text method, Text target, int version,
                         ErrorCode& error) override {
        message.method = view(method);
        message.target = view(target);
        message.version = version;
        count_line(method.size() + target.size() + Text("  HTTP/1.1").size(), error);
    }
    void on_response_impl(int status, Text reason, int version, ErrorCode& error) override {
        message.status = status;
        message.version = version;
        count_line(Text("HTTP/1.1 200 ").size() + reason.size(), error);
    }
    void on_field_impl(boost::beast::http::field, Text name, Text value, ErrorCode& error) override {
        if (this->is_header_done()) return;
        message.headers.emplace_back(view(name), view(value));
        count_line(name.size() + Text(": ").size() + value.size(), error);
    }
    void on_header_impl(ErrorCode&) override {}
    void on_body_init_impl(const boost::optional<uint64_t>&, ErrorCode&) override {}
    size_t on_body_impl(Text bytes, ErrorCode& error) override {
        if (body_fd < 0)
            message.body += view(bytes);
        else if (body_written = write_all(body_fd, view(bytes)); !body_written)
            error = make_error_code(boost::system::errc::no_buffer_space);
        return bytes.size();
    }
    void on_chunk_header_impl(uint64_t, Text, ErrorCode&) override {}
    size_t on_chunk_body_impl(uint64_t, Text bytes, ErrorCode& error) override {
        return on_body_impl(bytes, error);
    }
    void on_finish_impl(ErrorCode&) override {}

    const size_t head_bytes_max_;
    size_t head_bytes_ = 2;  // begins with the empty line that ends the headers
};

}  // namespace drover::http
