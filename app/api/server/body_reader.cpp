// SPDX-License-Identifier: Apache-2.0
#include "api/server/body_reader.h"

#include <boost/asio/post.hpp>
#include <boost/beast/http.hpp>

#include "api/server/request_body.h"
#include "api/server/router.h"

namespace drover::api {
namespace {

BodyFailure body_too_large() {
    return {413, "http: request body too large"};
}

BodyFailure body_failure(const BodyReader::Parser& parser, boost::system::error_code error) {
    using Http = boost::beast::http::error;
    if (error == Http::body_limit) return body_too_large();
    if (!parser.body_written)
        return {500, "the body cannot be stored: " + parser.body_written.error().message()};
    const bool malformed = error.category() == make_error_code(Http::bad_method).category() &&
                           error != Http::end_of_stream && error != Http::partial_message;
    if (!malformed) return {};
    return {400, fmt::format("malformed HTTP request: {}", error.message())};
}

}  // namespace

std::optional<BodyFailure> BodyReader::prepare(Parser& parser) {
    const auto& options = services_.options;
    if (!options.handler && takes_file(parser.message.method, parser.message.target)) {
        auto file = make_body_file(options.upload_dir);
        if (!file) return BodyFailure{500, file.error().message()};
        file_ = std::make_shared<UniqueFd>(std::move(*file));
        parser.body_fd = file_->get();
        return std::nullopt;
    }
    if (parser.content_length().value_or(0) > options.limits.body_bytes_max) return body_too_large();
    parser.body_limit(options.limits.body_bytes_max);
    return std::nullopt;
}

void BodyReader::read(Parser& parser, Done done) {
    deadline_.arm(services_.options.limits.body_timeout_ms);
    parser.eager(true);
    read_piece(parser, std::move(done));
}

void BodyReader::read_piece(Parser& parser, Done done) {
    if (parser.is_done()) return done(std::nullopt);
    if (parser.message.body.size() >= kLargeBodyBytes && !permit_) {
        const uint64_t bytes = parser.content_length().value_or(services_.options.limits.body_bytes_max);
        const auto resume = [this, &parser, done] {
            boost::asio::post(deadline_.get_executor(), [this, &parser, done] {
                if (permit_) read(parser, done);
            });
        };
        if (services_.request_bodies.acquire(permit_, bytes, resume) == ByteSemaphore::Outcome::Waiting)
            return deadline_.disarm();  // the wait is not the client's fault
    }
    boost::beast::http::async_read_some(
        stream_, buffer_, parser,
        [this, &parser, done = std::move(done)](boost::system::error_code error, size_t) mutable {
            if (error) return done(body_failure(parser, error));
            read_piece(parser, std::move(done));
        });
}

}  // namespace drover::api
