// SPDX-License-Identifier: Apache-2.0
// Converts `tls_min_version` and `tls_cipher_suites` to OpenSSL settings.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::tls {

struct Protocol {
    int min_version = 0;  // TLS1_2_VERSION or TLS1_3_VERSION
    // TLS 1.2 ciphers in order of preference; empty uses OpenSSL's defaults. TLS 1.3 ciphers are not
    // configurable.
    std::string ciphers;
};

// Fails for an unsupported version or cipher suite.
Result<Protocol> protocol_of(std::string_view min_version, std::string_view cipher_suites);

}  // namespace drover::tls
