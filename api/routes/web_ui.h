// SPDX-License-Identifier: Apache-2.0
// The page at /ui: files that the program carries, for everybody and without a token. What the page shows it
// asks /v1 for, like any other client.
#pragma once
#include <memory>
#include <string_view>

namespace drover::api {

class Exchange;

// "index.html" is plain text, in which kPageNonce stands for the nonce. All others are gzipped.
struct PageFile {
    std::string_view name;  // below /ui/; those in assets/ have a hash of their content in it
    std::string_view bytes;
};
inline constexpr std::string_view kPageNonce = "{nonce}";

// Answers a request for / or /ui. False: it is for something else, or there is no page.
bool serve_page(const std::shared_ptr<Exchange>& exchange);

}  // namespace drover::api
