// SPDX-License-Identifier: Apache-2.0
#include "crypto/aead.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>

#include <memory>

namespace drover::crypto {
namespace {

// The output format is nonce, ciphertext, tag.
constexpr size_t kNonceBytes = 12;
constexpr size_t kTagBytes = 16;

using Cipher = std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)>;

unsigned char* raw(char* bytes) {
    return reinterpret_cast<unsigned char*>(bytes);
}
const unsigned char* raw(std::string_view bytes) {
    return reinterpret_cast<const unsigned char*>(bytes.data());
}

const EVP_CIPHER* cipher_of(const Key& key) {
    return key.bytes().size() == 16   ? EVP_aes_128_gcm()
           : key.bytes().size() == 24 ? EVP_aes_192_gcm()
                                      : EVP_aes_256_gcm();
}

Error aead_error(std::string_view what) {
    return make_error(Code::Internal, "OpenSSL failed to {}", what);
}

}  // namespace

Result<Key> Key::random() {
    Key key;
    if (RAND_priv_bytes(key.bytes_.data(), kBytes) != 1) return aead_error("generate random bytes");
    return key;
}

Result<Key> Key::from(std::string_view bytes) {
    if (bytes.size() != kBytes && bytes.size() != 24 && bytes.size() != 16)
        return make_error(Code::DataLoss, "the key has {} bytes, expected {}", bytes.size(), kBytes);
    Key key;
    key.size_ = bytes.size();
    std::copy(bytes.begin(), bytes.end(), key.bytes_.begin());
    return key;
}

Key::~Key() {
    OPENSSL_cleanse(bytes_.data(), bytes_.size());
}

void wipe(std::string& secret) {
    OPENSSL_cleanse(secret.data(), secret.size());
    secret.clear();
}

Result<std::string> encrypt(const Key& key, std::string_view plain, std::string_view aad) {
    std::string out(kNonceBytes + plain.size() + kTagBytes, '\0');
    unsigned char* nonce = raw(out.data());
    unsigned char* text = nonce + kNonceBytes;
    if (RAND_bytes(nonce, kNonceBytes) != 1) return aead_error("generate random bytes");
    const Cipher cipher(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
    int written = 0;
    const bool done =
        cipher && EVP_EncryptInit_ex(cipher.get(), cipher_of(key), nullptr, raw(key.bytes()), nonce) == 1 &&
        EVP_EncryptUpdate(cipher.get(), nullptr, &written, raw(aad), static_cast<int>(aad.size())) == 1 &&
        EVP_EncryptUpdate(cipher.get(), text, &written, raw(plain), static_cast<int>(plain.size())) == 1 &&
        EVP_EncryptFinal_ex(cipher.get(), text + plain.size(), &written) == 1 &&
        EVP_CIPHER_CTX_ctrl(cipher.get(), EVP_CTRL_GCM_GET_TAG, kTagBytes, text + plain.size()) == 1;
    if (!done) return aead_error("encrypt with AES-GCM");
    return out;
}

Result<std::string> decrypt(const Key& key, std::string_view ciphertext, std::string_view aad) {
    if (ciphertext.size() < kNonceBytes + kTagBytes)
        return make_error(Code::DataLoss, "the ciphertext is truncated: {} bytes", ciphertext.size());
    const auto text = ciphertext.substr(kNonceBytes, ciphertext.size() - kNonceBytes - kTagBytes);
    std::string tag(ciphertext.substr(ciphertext.size() - kTagBytes));
    std::string out(text.size(), '\0');
    const Cipher cipher(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
    int written = 0;
    const bool ready =
        cipher &&
        EVP_DecryptInit_ex(cipher.get(), cipher_of(key), nullptr, raw(key.bytes()), raw(ciphertext)) == 1 &&
        EVP_DecryptUpdate(cipher.get(), nullptr, &written, raw(aad), static_cast<int>(aad.size())) == 1 &&
        EVP_DecryptUpdate(cipher.get(), raw(out.data()), &written, raw(text),
                          static_cast<int>(text.size())) == 1 &&
        EVP_CIPHER_CTX_ctrl(cipher.get(), EVP_CTRL_GCM_SET_TAG, kTagBytes, tag.data()) == 1;
    if (!ready) {
        wipe(out);
        return aead_error("decrypt with AES-GCM");
    }
    if (EVP_DecryptFinal_ex(cipher.get(), raw(out.data()) + out.size(), &written) == 1) return out;
    wipe(out);
    return make_error(Code::DataLoss, "the ciphertext is damaged, or belongs to another key or object");
}

}  // namespace drover::crypto
