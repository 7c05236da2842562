// SPDX-License-Identifier: Apache-2.0
// Fuzzes the parsers of URLs, proxy addresses and no_proxy lists.
#include "http/proxy.h"

namespace {

using namespace drover::http;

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
    static_cast<void>(proxy_for({rest, rest, ""}, *url));
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    read_addresses({reinterpret_cast<const char*>(data), size});
    return 0;
}
