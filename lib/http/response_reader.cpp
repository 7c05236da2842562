// SPDX-License-Identifier: Apache-2.0
#include "http/response_reader.h"

#include <boost/beast/core/flat_buffer.hpp>

#include "base/strings.h"
#include "http/limits.h"
#include "http/message_parser.h"

namespace drover::http {
namespace {

namespace beast_http = boost::beast::http;
using boost::system::error_code;

constexpr size_t kHeadPieceBytes = 8u << 10;  // enough for most responses
constexpr size_t kPieceBytes = 64u << 10;
// An endless series would occupy the reading thread, which checks its deadline only when it must wait.
constexpr int kInterimResponsesMax = 1000;

Error malformed(const error_code& error) {
    std::string what = error.message();
    if (error == beast_http::error::header_limit)
        what = fmt::format("its headers are longer than {} bytes", kHeadBytesMax);
    return make_error(Code::Unavailable, "malformed HTTP response: {}", what);
}

bool is_error(const error_code& error) {
    return error && error != beast_http::error::need_more;
}

}  // namespace

std::string_view find_header(const Headers& headers, std::string_view name) {
    for (const auto& [own, value] : headers)
        if (boost::beast::iequals({own.data(), own.size()}, {name.data(), name.size()})) return value;
    return {};
}

struct ResponseReader::Impl {
    std::optional<MessageParser<false>> parser;
    boost::beast::flat_buffer input;
    bool without_body = false;
    int interim_responses = 0;

    void renew() {
        parser.emplace(kHeadBytesMax);
        parser->skip(without_body);
    }
    // Feeds the buffered input to the parser once.
    error_code parse() {
        error_code error;
        input.consume(parser->put(input.data(), error));
        return error;
    }
};

ResponseReader::ResponseReader() : impl_(std::make_unique<Impl>()) {}
ResponseReader::~ResponseReader() = default;
ResponseReader::ResponseReader(ResponseReader&&) noexcept = default;
ResponseReader& ResponseReader::operator=(ResponseReader&&) noexcept = default;

void ResponseReader::begin(std::string_view method) {
    impl_->without_body = method == "HEAD" || method == "CONNECT";
    impl_->renew();
    impl_->interim_responses = 0;
    status_ = 0;
    headers_.clear();
}

std::span<char> ResponseReader::buffer() {
    const auto free = impl_->input.prepare(status_ == 0 ? kHeadPieceBytes : kPieceBytes);
    return {static_cast<char*>(free.data()), free.size()};
}

void ResponseReader::add(size_t bytes) {
    impl_->input.commit(bytes);
}

bool ResponseReader::has_begun() const {
    return impl_->parser->got_some() || impl_->input.size() > 0;
}

Result<bool> ResponseReader::read_head() {
    auto& parser = impl_->parser;
    while (impl_->input.size() > 0) {
        const error_code error = impl_->parse();
        if (is_error(error)) return malformed(error);
        if (!parser->is_header_done()) {
            if (error) return false;
            continue;  // the parser consumed only the status line
        }
        const int status = parser->message.status;
        if (status >= 100 && status < 200 && status != 101) {
            if (++impl_->interim_responses > kInterimResponsesMax)
                return make_error(Code::Unavailable,
                                  "malformed HTTP response: more than {} interim responses",
                                  kInterimResponsesMax);
            impl_->renew();
            continue;
        }
        status_ = status;
        headers_ = std::move(parser->message.headers);
        if (headers_.size() > kHeadersMax)
            return make_error(Code::Unavailable, "malformed HTTP response: it has more than {} headers",
                              kHeadersMax);
        parser->eager(true);
        return true;
    }
    return false;
}

Result<std::string> ResponseReader::read_body() {
    auto& parser = *impl_->parser;
    if (parser.is_done() || impl_->input.size() == 0) return std::string();
    const error_code error = impl_->parse();
    if (is_error(error)) return malformed(error);
    std::string piece = std::exchange(parser.message.body, {});
    // Unconsumed input is an incomplete chunk header or trailer.
    if (piece.empty() && impl_->input.size() > kHeadBytesMax)
        return make_error(Code::Unavailable, "malformed HTTP response: a chunk header exceeds {} bytes",
                          kHeadBytesMax);
    return piece;
}

bool ResponseReader::is_done() const {
    return impl_->parser->is_done();
}

Status ResponseReader::end() {
    auto& parser = *impl_->parser;
    if (!has_begun()) return Error(Code::Unavailable, "EOF", Retry::Yes);
    error_code error;
    if (parser.got_some() && !parser.is_done()) parser.put_eof(error);
    if (error || !parser.is_done()) return Error(Code::Unavailable, "unexpected EOF", Retry::Yes);
    return {};
}

bool ResponseReader::keeps_alive() const {
    return impl_->parser->is_done() && impl_->parser->keep_alive() && impl_->input.size() == 0;
}

std::string ResponseReader::take_rest() {
    std::string rest(static_cast<const char*>(impl_->input.data().data()), impl_->input.size());
    impl_->input.consume(rest.size());
    return rest;
}

}  // namespace drover::http
