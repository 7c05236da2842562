// SPDX-License-Identifier: Apache-2.0
// Parses the configured address of an HTTP service: a URL with an optional path prefix, or unix:///path.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::http {

struct BaseUrl {
    std::string url;          // without a trailing slash
    std::string unix_socket;  // for ClientOptions; empty for TCP
};

Result<BaseUrl> parse_base_url(std::string_view address);

}  // namespace drover::http
