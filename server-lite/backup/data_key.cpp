// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/data_key.h"

#include <openssl/evp.h>

#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::server {
namespace {

constexpr std::string_view kScryptPrefix = "scrypt:v1:";
constexpr std::string_view kTransitPrefix = "transit:";
// The scrypt parameters are fixed by the format. They are not read from the snapshot, so a crafted file
// cannot make key derivation exhaust memory.
constexpr uint64_t kScryptCost = 1u << 15, kScryptBlockSize = 8, kScryptParallelism = 3;
constexpr uint64_t kScryptBytesMax = 64u << 20;
constexpr size_t kPassphraseBytesMin = 12;
constexpr uint64_t kSecretFileBytesMax = 16u << 10;

Result<crypto::Key> key_from_passphrase(const std::string& path, std::string_view salt) {
    DROVER_TRY(auto passphrase, read_secret_file(path));
    if (passphrase.size() < kPassphraseBytesMin)
        return make_error(Code::InvalidArgument, "{}: the passphrase has {} bytes, expected at least {}",
                          path, passphrase.size(), kPassphraseBytesMin);
    std::string bytes(crypto::Key::kBytes, '\0');
    const int derived = EVP_PBE_scrypt(passphrase.data(), passphrase.size(),
                                       reinterpret_cast<const unsigned char*>(salt.data()), salt.size(),
                                       kScryptCost, kScryptBlockSize, kScryptParallelism, kScryptBytesMax,
                                       reinterpret_cast<unsigned char*>(bytes.data()), bytes.size());
    crypto::wipe(passphrase);
    if (derived != 1) return Error(Code::Internal, "OpenSSL failed to derive a key with scrypt");
    auto key = crypto::Key::from(bytes);
    crypto::wipe(bytes);
    return key;
}

// Splits a wrapped key that starts with `prefix` into its parameter and its ciphertext.
std::pair<std::string, std::string> split_wrapped(const std::string& wrapped, std::string_view prefix) {
    const auto rest = wrapped.substr(prefix.size());
    const size_t colon = rest.find(':');
    return {rest.substr(0, colon), colon == std::string::npos ? "" : rest.substr(colon + 1)};
}

Result<std::string> unwrap_bytes(const std::string& wrapped, const KeyProtection& protection) {
    // Use the transit key that the caller named, not the one in the snapshot. A crafted file must not be able
    // to direct the caller's token to another Vault path.
    if (wrapped.starts_with(kTransitPrefix) && !protection.transit_key.empty())
        return transit_decrypt(protection.vault, protection.transit_key,
                               split_wrapped(wrapped, kTransitPrefix).second);
    if (!wrapped.starts_with(kScryptPrefix) || protection.passphrase_file.empty())
        return make_error(Code::InvalidArgument, "the snapshot's root keys are encrypted with {}",
                          describe_wrapping(wrapped));
    const auto [salt, ciphertext] = split_wrapped(wrapped, kScryptPrefix);
    DROVER_TRY(const auto key,
               key_from_passphrase(protection.passphrase_file, base64_decode(salt).value_or("")));
    if (auto bytes = crypto::decrypt(key, base64_decode(ciphertext).value_or(""), kScryptPrefix))
        return bytes;
    return make_error(Code::InvalidArgument, "{}: wrong passphrase for this snapshot",
                      protection.passphrase_file);
}

}  // namespace

Result<DataKey> new_data_key(const KeyProtection& protection) {
    DROVER_TRY(const auto key, crypto::Key::random());
    if (!protection.transit_key.empty()) {
        DROVER_TRY(const auto text, transit_encrypt(protection.vault, protection.transit_key, key.bytes()));
        return DataKey{key, fmt::format("{}{}:{}", kTransitPrefix, protection.transit_key, text)};
    }
    DROVER_TRY(const auto salt, crypto::Key::random());
    DROVER_TRY(const auto derived, key_from_passphrase(protection.passphrase_file, salt.bytes()));
    DROVER_TRY(const auto ciphertext, crypto::encrypt(derived, key.bytes(), kScryptPrefix));
    return DataKey{
        key, fmt::format("{}{}:{}", kScryptPrefix, base64_encode(salt.bytes()), base64_encode(ciphertext))};
}

Result<crypto::Key> unwrap_data_key(const std::string& wrapped, const KeyProtection& protection) {
    DROVER_TRY(auto bytes, unwrap_bytes(wrapped, protection));
    auto key = crypto::Key::from(bytes);
    crypto::wipe(bytes);
    return key;
}

std::string describe_wrapping(const std::string& wrapped) {
    if (wrapped.starts_with(kScryptPrefix)) return "a passphrase (-passphrase-file)";
    if (wrapped.starts_with(kTransitPrefix))
        return fmt::format("Vault (-vault-transit-key {})",
                           visible(split_wrapped(wrapped, kTransitPrefix).first));
    return "a method that this version does not support";
}

Result<std::string> read_secret_file(const std::string& path) {
    constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
    DROVER_TRY(auto text, read_file(path, kSecretFileBytesMax));
    const size_t start = text.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0;
    std::string secret(trim(std::string_view(text).substr(start)));
    crypto::wipe(text);
    const auto invalid = [&](std::string_view found) {
        return make_error(Code::InvalidArgument, "{}: found {}, expected one line of UTF-8 text", path,
                          found);
    };
    if (secret.empty()) return invalid("no text");
    if (secret.find('\0') != std::string::npos || valid_utf8(secret) != secret)
        return invalid("binary data or another encoding");
    if (secret.find_first_of("\r\n") != std::string::npos) return invalid("several lines");
    return secret;
}

}  // namespace drover::server
