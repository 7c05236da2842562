// SPDX-License-Identifier: Apache-2.0
#include "tls/protocol.h"

#include <gtest/gtest.h>
#include <openssl/ssl.h>

namespace drover::tls {
namespace {

TEST(TlsProtocol, TranslatesSettingsForOpenSsl) {
    EXPECT_EQ(protocol_of("tls12", "")->min_version, TLS1_2_VERSION);
    EXPECT_EQ(protocol_of("tls13", "")->min_version, TLS1_3_VERSION);
    const std::string all =
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,"
        "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,"
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305";
    const auto ciphers = protocol_of("tls12", all)->ciphers;
    SSL_CTX* context = SSL_CTX_new(TLS_method());
    ASSERT_EQ(SSL_CTX_set_ciphersuites(context, ""), 1);  // exclude TLS 1.3 suites from the count
    ASSERT_EQ(SSL_CTX_set_cipher_list(context, ciphers.c_str()), 1);
    const auto* chosen = SSL_CTX_get_ciphers(context);
    ASSERT_EQ(sk_SSL_CIPHER_num(chosen), 6) << ciphers;
    EXPECT_STREQ(SSL_CIPHER_standard_name(sk_SSL_CIPHER_value(chosen, 0)),
                 "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256");
    SSL_CTX_free(context);
}

TEST(TlsProtocol, RejectsUnsupportedSettings) {
    EXPECT_EQ(protocol_of("tls11", "").error().message(),
              "tls_min_version is \"tls11\" (expected tls12 or tls13: older versions are not supported)");
    const auto weak = protocol_of("tls12", "TLS_RSA_WITH_AES_128_CBC_SHA").error().message();
    EXPECT_EQ(weak.find("tls_cipher_suites has \"TLS_RSA_WITH_AES_128_CBC_SHA\" (expected any of TLS_ECDHE_"),
              0u)
        << weak;
}

}  // namespace
}  // namespace drover::tls
