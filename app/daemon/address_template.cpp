// SPDX-License-Identifier: Apache-2.0
#include "daemon/address_template.h"

#include "template/sockaddr.h"

namespace drover::daemon {

bool is_address_template(const std::string& text) {
    return text.find("{{") != std::string::npos;
}

Result<std::string> expand_addresses(const std::string& text,
                                     const std::vector<InterfaceAddress>& addresses) {
    std::string out;
    for (size_t at = 0;;) {
        const auto open = text.find("{{", at);
        out += text.substr(at, open - at);
        if (open == std::string::npos) return out;
        const auto close = text.find("}}", open);
        if (close == std::string::npos)
            return make_error(Code::InvalidArgument, "\"{}\": the template has no closing \"}}}}\"", text);
        const auto one = text.substr(open, close + 2 - open);
        DROVER_TRY(auto address, templates::expand_sockaddr(one, addresses));
        if (address.empty()) return make_error(Code::NotFound, "{} matches no address of this machine", one);
        out += address;
        at = close + 2;
    }
}

}  // namespace drover::daemon
