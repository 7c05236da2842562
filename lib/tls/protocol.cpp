// SPDX-License-Identifier: Apache-2.0
#include "tls/protocol.h"

#include <openssl/ssl.h>

#include <algorithm>
#include <array>

#include "base/strings.h"

namespace drover::tls {
namespace {

struct Suite {
    std::string_view name;  // the name used in `tls_cipher_suites`
    std::string_view openssl;
};
constexpr std::array kSuites{
    Suite{"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384"},
    Suite{"TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384"},
    Suite{"TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", "ECDHE-ECDSA-CHACHA20-POLY1305"},
    Suite{"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "ECDHE-RSA-CHACHA20-POLY1305"},
    Suite{"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"},
    Suite{"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256"},
};

}  // namespace

Result<Protocol> protocol_of(std::string_view min_version, std::string_view cipher_suites) {
    Protocol out;
    if (min_version.empty() || min_version == "tls12")
        out.min_version = TLS1_2_VERSION;
    else if (min_version == "tls13")
        out.min_version = TLS1_3_VERSION;
    else
        return make_error(
            Code::InvalidArgument,
            "tls_min_version is \"{}\" (expected tls12 or tls13: older versions are not supported)",
            min_version);
    if (trim(cipher_suites).empty()) return out;
    for (const auto& part : split(cipher_suites, ',')) {
        const auto name = trim(part);
        const auto* suite = std::find_if(kSuites.begin(), kSuites.end(),
                                         [&](const Suite& known) { return known.name == name; });
        if (suite == kSuites.end()) {
            std::string known;
            for (const auto& one : kSuites) known += fmt::format("{}{}", known.empty() ? "" : ", ", one.name);
            return make_error(Code::InvalidArgument, "tls_cipher_suites has \"{}\" (expected any of {})",
                              name, known);
        }
        out.ciphers += fmt::format("{}{}", out.ciphers.empty() ? "" : ":", suite->openssl);
    }
    return out;
}

}  // namespace drover::tls
