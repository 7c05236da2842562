// SPDX-License-Identifier: Apache-2.0
#include "http/base_url.h"

#include "http/url.h"

namespace drover::http {

Result<BaseUrl> parse_base_url(std::string_view address) {
    constexpr std::string_view kSocketScheme = "unix://";
    if (address == kSocketScheme)
        return Error(Code::InvalidArgument, "expected the path of a socket after unix://");
    if (address.starts_with(kSocketScheme))
        return BaseUrl{"http://localhost", std::string(address.substr(kSocketScheme.size()))};
    DROVER_TRY(const auto url, parse_url(address));
    auto prefix = url.target.substr(0, url.target.find('?'));
    while (prefix.ends_with('/')) prefix.pop_back();
    return BaseUrl{url.origin() + prefix, ""};
}

}  // namespace drover::http
