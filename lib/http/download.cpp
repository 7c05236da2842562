// SPDX-License-Identifier: Apache-2.0
#include "http/download.h"

#include <unistd.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/hash.h"
#include "base/strings.h"
#include "http/gzip_decoder.h"
#include "http/service_error.h"

namespace drover::http {
namespace {

struct Range {
    std::optional<uint64_t> first;  // absent in a 416 response
    uint64_t total = 0;
};

// Parses "bytes 100-199/200" or "bytes */200". An unknown total is 0.
Range parse_content_range(std::string_view text) {
    Range range;
    if (!starts_with(text, "bytes ")) return range;
    text.remove_prefix(6);
    const size_t slash = text.find('/'), dash = text.find('-');
    if (slash == text.npos) return range;
    range.total = parse_uint(text.substr(slash + 1)).value_or(0);
    if (dash < slash) range.first = parse_uint(text.substr(0, dash));
    return range;
}

// Returns the validator for If-Range. A weak ETag is not usable, since it does not guarantee equal bytes.
// Neither is a modification time in the current second, in which the file can change again.
std::string validator_of(const Exchange& response) {
    const std::string_view tag = response.header("etag");
    if (!tag.empty() && !starts_with(tag, "W/")) return std::string(tag);
    const std::string_view modified = response.header("last-modified");
    return std::string(modified == response.header("date") ? "" : modified);
}

ContentVersion version_of(const Exchange& response, uint64_t size) {
    const std::string_view tag = response.header("etag");
    const std::string validator = validator_of(response);
    return {validator, std::string(starts_with(tag, "W/") ? tag : ""), size,
            location_of(response, validator)};
}

// Compares more than the validator, since files with fixed or copied modification times can share one.
bool is_same_content(const ContentVersion& saved, const Exchange& response, uint64_t size) {
    return saved == version_of(response, saved.size == 0 ? 0 : size);
}

Status rewind(int file) {
    if (::ftruncate(file, 0) != 0 || ::lseek(file, 0, SEEK_SET) != 0)
        return Error::from_errno("seek in the download file");
    return {};
}

Status too_long(uint64_t bytes_max) {
    return make_error(Code::ResourceExhausted, "the download has more than {} bytes", bytes_max);
}

Status receive(Exchange& response, int file, uint64_t received, uint64_t total,
               const DownloadOptions& options, GzipDecoder* decoder = nullptr) {
    if (total > options.bytes_max) return too_long(options.bytes_max);
    const auto store = [&](std::string_view bytes) {
        received += bytes.size();
        return received > options.bytes_max ? too_long(options.bytes_max) : write_all(file, bytes);
    };
    for (;;) {
        DROVER_TRY(const std::string piece,
                   response.read(std::min(options.deadline, mono_now() + options.idle_timeout_ns)));
        if (piece.empty() && received < total)  // a server may send less of a range than was requested
            return Error(Code::Unavailable, "unexpected EOF", Retry::Yes);
        if (piece.empty()) return decoder ? decoder->finish() : Status();
        DROVER_CHECK(decoder ? decoder->write(piece, store) : store(piece));
        if (options.progress) options.progress(received, total);
        // read() checks the deadline only when it waits, and an endless gzip body may have no output.
        if (mono_now() > options.deadline) return to_error({Cause::Timeout});
    }
}

}  // namespace

bool is_entity_tag(std::string_view validator) {
    // Every HTTP date format has spaces, and an ETag may have none.
    return validator.starts_with('"') || (!validator.empty() && validator.find(' ') == validator.npos);
}

uint64_t location_of(const Exchange& response, std::string_view validator) {
    std::string_view target = response.redirect_target();
    if (target.empty()) return 0;
    // A signed URL has another query each time. Only a modification time is too weak to ignore it.
    if (is_entity_tag(validator)) target = target.substr(0, target.find('?'));
    return fnv64(target.data(), target.size());
}

Status download(const Client& client, Request request, int file, ContentVersion& version,
                const DownloadOptions& options) {
    const off_t end = version.validator.empty() ? 0 : ::lseek(file, 0, SEEK_END);
    if (end < 0) return Error::from_errno("seek in the download file");
    const auto received = static_cast<uint64_t>(end);
    Request rest = request;
    if (received > 0) {
        rest.headers.emplace_back("Range", fmt::format("bytes={}-", received));
        rest.headers.emplace_back("If-Range", version.validator);
    }
    DROVER_TRY(
        const auto response,
        client.begin(std::move(rest), std::min(options.deadline, mono_now() + options.idle_timeout_ns)));
    if (options.on_response) options.on_response(*response);
    const Range range = parse_content_range(response->header("content-range"));
    const bool decode = options.decode && is_gzip_encoded(response->headers());
    if (received > 0 && (response->status() == 206 || response->status() == 416)) {
        // Some servers, such as S3 implementations, ignore If-Range. The response must prove its version.
        if (is_same_content(version, *response, range.total) && !decode) {
            if (response->status() == 206 && range.first == received)
                return receive(*response, file, received, range.total, options);
            if (response->status() == 416 && range.total == received) return {};  // already complete
        }
        version = {};
        return download(client, std::move(request), file, version, options);
    }
    if (response->status() != 200) return service_error(request, read_error_response(*response));
    DROVER_CHECK(rewind(file));
    if (decode) {
        version = {};  // a partial file cannot resume, because ranges refer to the encoded bytes
        GzipDecoder decoder;
        DROVER_CHECK(receive(*response, file, 0, 0, options, &decoder));
        version = version_of(*response, 0);
        return {};
    }
    version = version_of(*response, parse_uint(response->header("content-length")).value_or(0));
    return receive(*response, file, 0, version.size, options);
}

}  // namespace drover::http
