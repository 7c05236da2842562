// SPDX-License-Identifier: Apache-2.0
// Serves the embedded web UI at /ui. The files need no token; the UI fetches its data from /v1 like any other
// client.
#pragma once
#include <memory>
#include <string_view>

namespace drover::api {

class Exchange;

// An embedded file of the web UI. All are gzipped except index.html, which is edited when served:
// `kPageNonce` is replaced by the Content-Security-Policy nonce.
struct PageFile {
    std::string_view name;  // relative to /ui/; names in assets/ include a content hash
    std::string_view bytes;
};
inline constexpr std::string_view kPageNonce = "{nonce}";

// Handles a request for / or /ui. Returns false for other paths, or if the UI is unavailable.
bool serve_web_ui(const std::shared_ptr<Exchange>& exchange);

}  // namespace drover::api
