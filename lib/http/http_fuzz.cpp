// SPDX-License-Identifier: Apache-2.0
// Fuzzes the parsers of responses, URLs and no_proxy lists. The first byte selects the parser.
#include "http/limits.h"
#include "http/proxy.h"
#include "http/response_reader.h"

namespace {

using namespace drover::http;

// Returns the body, or nullopt for a malformed response.
std::optional<std::string> read(std::string_view bytes, size_t piece_bytes) {
    ResponseReader reader;
    reader.begin("GET");
    std::string body;
    bool head = false;
    for (size_t at = 0; at < bytes.size(); at += piece_bytes) {
        const std::string_view piece = bytes.substr(at, piece_bytes);
        piece.copy(reader.buffer().data(), piece.size());
        reader.add(piece.size());
        if (!head) {
            auto complete = reader.read_head();
            if (!complete) return std::nullopt;
            head = *complete;
        }
        while (head) {
            auto more = reader.read_body();
            if (!more) return std::nullopt;
            if (more->empty()) break;
            body += *more;
        }
        if (head && reader.is_done()) return body;
    }
    if (!reader.end()) return std::nullopt;
    return body;
}

void read_addresses(std::string_view text) {
    const auto line = text.substr(0, text.find('\n'));
    auto url = parse_url(line);
    if (!url) return;
    // A formatted URL must parse to the same URL.
    auto again = parse_url(url->text());
    DROVER_ASSERT(again && again->text() == url->text() && again->origin() == url->origin());
    DROVER_ASSERT(url->authority().find_first_of("\r\n ") == std::string::npos);
    DROVER_ASSERT(url->target.find_first_of("\r\n ") == std::string::npos);
    const std::string rest(text.substr(std::min(text.size(), line.size() + 1)));
    static_cast<void>(resolve_url(*url, rest));
    static_cast<void>(proxy_for({"proxy:1", "proxy:1", rest}, *url));
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    if (size == 0) return 0;
    const std::string_view text(reinterpret_cast<const char*>(data) + 1, size - 1);
    if (data[0] == 'u') {
        read_addresses(text);
    } else if (text.size() < kHeadBytesMax) {
        // Within the header size limit, the result must not depend on how the input is split into reads.
        DROVER_ASSERT(read(text, 7) == read(text, 4096));
    } else {
        static_cast<void>(read(text, 4096));
    }
    return 0;
}
