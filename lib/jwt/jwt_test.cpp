// SPDX-License-Identifier: Apache-2.0
// Tests signature and claim verification and their errors, with tokens signed by this library and by the
// openssl command.
#include "jwt/token.h"

#include <gtest/gtest.h>

#include "base/files.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::jwt {
namespace {

constexpr int64_t kNow = 1'700'000'000 * kSecond;

const SigningKey& own_key() {
    static const auto key = *SigningKey::make("one");
    return key;
}

std::string verify_error(const PublicKeys& keys, const std::string& token, const Expected& expected = {},
                         int64_t now = kNow) {
    const auto claims = verify(keys, token, expected, now);
    if (claims) return "";
    EXPECT_EQ(claims.error().code(), Code::Unauthenticated);
    return claims.error().message();
}

std::string url64(std::string_view bytes) {
    auto text = replace_all(replace_all(base64_encode(bytes), "+", "-"), "/", "_");
    return text.substr(0, text.find('='));
}

TEST(Jwt, MisplacedPaddingIsRefused) {
    const auto keys = *PublicKeys::from_jwks(own_key().public_key());
    for (const char* token :
         {"e=JhbGci.e30.AAAA", "eyJhbGciOiJFUzI1NiJ9.e=30.AAAA", "eyJhbGciOiJFUzI1NiJ9.e30.A==="}) {
        EXPECT_EQ(key_id_of(token), "");
        EXPECT_FALSE(verify(keys, token, {}, kNow));
    }
    EXPECT_FALSE(PublicKeys::from_jwks(R"({"keys": [{"kty": "RSA", "n": "A===", "e": "AQAB"}]})"));
}

TEST(Jwt, AcceptsOnlyValidSignatures) {
    const auto keys = *PublicKeys::from_jwks(own_key().public_key());
    const auto token = *sign(own_key(), {{"sub", "web"}, {"exp", kNow / kSecond + 10}});
    const auto claims = verify(keys, token, {}, kNow);
    ASSERT_TRUE(claims) << claims.error().message();
    EXPECT_EQ((*claims)["sub"], "web");
    EXPECT_EQ(key_id_of(token), "one");
    EXPECT_EQ(key_id_of("x"), "");
    for (size_t at = 0; at < token.size(); at += 7) {
        auto damaged = token;
        damaged[at] = damaged[at] == 'A' ? 'Q' : 'A';
        EXPECT_NE(verify_error(keys, damaged), "") << at;
        EXPECT_NE(verify_error(keys, token.substr(0, at)), "") << at;
    }
    const auto rotated = *SigningKey::make("two"), same_name = *SigningKey::make("one");
    EXPECT_NE(verify_error(keys, *sign(rotated, {{"iat", 1}})).find("key \"two\", which is unknown"),
              std::string::npos);
    EXPECT_EQ(verify_error(keys, *sign(same_name, {{"iat", 1}})), "the token's signature is invalid");
    const auto body = token.substr(token.find('.'), token.rfind('.') - token.find('.') + 1);
    for (const char* name : {"none", "HS256", "None", "", "EdDSA"})
        EXPECT_NE(verify_error(keys, url64(fmt::format(R"({{"alg":"{}"}})", name)) + body), "") << name;
    EXPECT_NE(verify_error(keys, std::string(kTokenBytesMax + 1, 'a')), "");
}

TEST(Jwt, ChecksTimesAudienceAndIssuer) {
    const auto keys = *PublicKeys::from_jwks(own_key().public_key());
    const auto at = [&](int64_t seconds) { return kNow / kSecond + seconds; };
    const auto error_for = [&](const Claims& claims, const Expected& expected = {}) {
        return verify_error(keys, *sign(own_key(), claims), expected);
    };
    EXPECT_EQ(error_for({{"exp", at(-59)}}), "") << "clocks differ a little";
    EXPECT_EQ(error_for({{"exp", at(-61)}}).find("the token has expired at 2023-11-14T22:12:19Z"), 0u);
    EXPECT_EQ(error_for({{"exp", at(90)}, {"nbf", at(59)}}), "");
    EXPECT_NE(error_for({{"exp", at(90)}, {"nbf", at(61)}}).find("check for clock skew"), std::string::npos);
    EXPECT_NE(error_for({{"exp", "soon"}}), "");
    EXPECT_NE(error_for({{"exp", -1}}), "");
    EXPECT_NE(error_for({{"sub", "x"}}), "") << "no time at all";
    EXPECT_EQ(error_for({{"iat", at(-200)}}), "");
    EXPECT_NE(error_for({{"iat", at(-211)}}), "");
    Expected expected;
    expected.default_lifetime_ns = 0;
    EXPECT_EQ(error_for({{"iat", 1}}, expected), "");
    expected.audiences = {"drover", "nomad"};
    EXPECT_EQ(error_for({{"aud", "nomad"}}, expected), "");
    EXPECT_EQ(error_for({{"aud", {"x", "drover"}}}, expected), "");
    EXPECT_EQ(error_for({{"aud", "x"}}, expected),
              "the token's audience is \"x\", expected \"drover, nomad\"");
    expected = {.issuer = "https://a", .default_lifetime_ns = 0};
    EXPECT_EQ(error_for({{"iss", "https://a"}}, expected), "");
    EXPECT_NE(error_for({{"iss", "https://a/"}}, expected), "");
    EXPECT_NE(error_for({{"iss", 5}}, expected), "");
    EXPECT_NE(error_for({{"sub", "x"}}, expected), "");
}

TEST(Jwt, SigningKeyRoundTrips) {
    const auto again = SigningKey::read(own_key().secret());
    ASSERT_TRUE(again) << again.error().message();
    EXPECT_EQ(again->public_key(), own_key().public_key());
    EXPECT_EQ(own_key().public_key().find("\"d\""), std::string::npos);
    EXPECT_FALSE(SigningKey::read(own_key().public_key())) << "it has no private half";
    EXPECT_FALSE(SigningKey::read("{}"));
}

TEST(Jwt, ReadsPemAndJwksKeys) {
    std::string name = "/tmp/jwtXXXXXX";
    const std::string dir = ::mkdtemp(name.data()), key = dir + "/key", text = dir + "/text";
    const auto openssl = [](std::vector<std::string> words) {
        words.insert(words.begin(), "/usr/bin/openssl");
        const auto ended = run_command(words, {.timeout_ns = 60 * kSecond});
        EXPECT_TRUE(ended && ended->exit_code == 0) << ended->error_output;
        return ended->output;
    };
    openssl({"genrsa", "-out", key, "2048"});
    const auto pem = PublicKeys::from_pem({openssl({"pkey", "-in", key, "-pubout"})});
    ASSERT_TRUE(pem) << pem.error().message();
    for (const std::string algorithm : {"RS512", "PS256"}) {
        const auto plain = url64(fmt::format(R"({{"alg":"{}","kid":"any"}})", algorithm)) + "." +
                           url64(R"({"sub":"them","exp":1700000001})");
        ASSERT_TRUE(write_file(text, plain));
        std::vector<std::string> words = {"dgst", "-sha" + algorithm.substr(2), "-sign", key};
        if (algorithm == "PS256")
            for (const char* option : {"rsa_padding_mode:pss", "rsa_pss_saltlen:digest"})
                words.insert(words.end(), {"-sigopt", option});
        words.push_back(text);
        const auto token = plain + "." + url64(openssl(words));
        EXPECT_EQ(verify_error(*pem, token), "") << algorithm;
        Expected only;
        only.algorithms = {"RS256"};
        EXPECT_NE(verify_error(*pem, token, only), "");
    }

    openssl({"genpkey", "-algorithm", "ed25519", "-out", key});
    const auto der = openssl({"pkey", "-in", key, "-pubout", "-outform", "DER"});
    const auto jwk =
        fmt::format(R"({{"kty":"OKP","crv":"Ed25519","x":"{}"}})", url64(der.substr(der.size() - 32)));
    const auto signed_as = [&](std::string_view algorithm) {
        const auto plain =
            url64(fmt::format(R"({{"alg":"{}"}})", algorithm)) + "." + url64(R"({"exp":1700000001})");
        EXPECT_TRUE(write_file(text, plain));
        return plain + "." + url64(openssl({"pkeyutl", "-sign", "-rawin", "-inkey", key, "-in", text}));
    };
    const auto token = signed_as("EdDSA"), mislabelled = signed_as("RS256");
    const auto forged = token.substr(0, token.rfind('.')) + mislabelled.substr(mislabelled.rfind('.'));
    for (const auto& edwards :
         {PublicKeys::from_jwks(jwk), PublicKeys::from_pem({openssl({"pkey", "-in", key, "-pubout"})})}) {
        ASSERT_TRUE(edwards) << edwards.error().message();
        EXPECT_EQ(verify_error(*edwards, token), "");
        EXPECT_EQ(verify_error(*edwards, forged), "the token's signature is invalid");
        EXPECT_NE(verify_error(*edwards, mislabelled), "");
    }
    EXPECT_NE(verify_error(*pem, token), "");
    EXPECT_TRUE(remove_tree(dir));

    // The EC key is from the ES256 example in RFC 7515, appendix A.3.
    const auto keys = PublicKeys::from_jwks(
        R"({"keys":[{"kty":"oct","k":"AAAA"},{"kty":"OKP","crv":"Ed25519","x":"AAAA"},7,
        {"kty":"EC","crv":"P-256","x":"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU",
         "y":"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0","d":"jpsQnnGQmL-YBIffH1136cspYG6-0iY7X1fCE9-E9LI"}]})");
    ASSERT_TRUE(keys) << keys.error().message();
    ASSERT_EQ(keys->all().size(), 1u);
    const std::string theirs =
        "eyJhbGciOiJFUzI1NiJ9."
        "eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0"
        "cnVlfQ.DtEhU3ljbEg8L38VWAfUAqOyKAM6-Xx-F4GawxaepmXFCgfTjDxw5djxLa8ISlSApmWQxfKTUJqPP3-Kg6NU1Q";
    EXPECT_EQ(verify_error(*keys, theirs, {}, 1'300'819'379 * kSecond), "");
    EXPECT_EQ(verify_error(*keys, *sign(own_key(), {{"iat", 1}})).find("the token is signed by key"), 0u);
    for (const char* text :
         {"", "[]", "{}", R"({"keys":[]})", R"({"keys":[{"kty":"RSA","n":"AQAB","e":"AQAB"}]})"})
        EXPECT_FALSE(PublicKeys::from_jwks(text)) << text;
    for (const std::string text : {"", "x", "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n"})
        EXPECT_FALSE(PublicKeys::from_pem({text})) << text;
    EXPECT_FALSE(PublicKeys::from_pem({}));
}

}  // namespace
}  // namespace drover::jwt
