// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/gossip_io/keys.h"

#include <algorithm>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/cluster/enrollment.pb.h"

namespace drover::server::gossip {
namespace {

constexpr size_t kKeysMax = 16;

// Errors never include the key, which is secret.
Result<crypto::Key> parse_key(const std::string& text) {
    auto bytes = base64_decode(text);
    const bool fits = bytes && (bytes->size() == 16 || bytes->size() == 24 || bytes->size() == 32);
    if (!fits) {
        if (bytes) crypto::wipe(*bytes);
        return make_error(Code::InvalidArgument,
                          "the gossip key is not base64 of 16, 24 or 32 bytes: `drover operator gossip "
                          "keyring generate` creates one");
    }
    auto key = crypto::Key::from(*bytes);
    crypto::wipe(*bytes);
    return key;
}

bool same(const crypto::Key& a, const crypto::Key& b) {
    return a.bytes() == b.bytes();
}

}  // namespace

Result<Keys> Keys::open(std::string file, const std::string& encrypt) {
    Keys keys;
    keys.file_ = std::move(file);
    std::vector<crypto::Key> configured;
    if (!encrypt.empty()) {
        DROVER_TRY(auto key, parse_key(encrypt));
        configured.push_back(std::move(key));
    }
    if (keys.file_.empty() || !path_exists(keys.file_)) {
        if (!configured.empty()) DROVER_CHECK(keys.store(std::move(configured), 0));
        return keys;
    }
    constexpr uint64_t kFileBytesMax = 64 << 10;
    DROVER_TRY(auto text, read_file(keys.file_, kFileBytesMax));
    for (const std::string& line : split(text, '\n')) {
        if (line.empty()) continue;
        auto key = parse_key(line);
        if (!key) return std::move(key).error().context(keys.file_);
        keys.keys_.push_back(std::move(*key));
    }
    crypto::wipe(text);
    keys.version_ = parse_uint(read_file(keys.version_file(), kFileBytesMax).value_or("")).value_or(0);
    if (!configured.empty() && (keys.keys_.empty() || !same(keys.keys_[0], configured[0])))
        log::warn("server.gossip", "server { encrypt } is ignored: the stored keyring takes precedence",
                  {{"file", keys.file_}});
    return keys;
}

std::vector<std::string> Keys::list() const {
    std::vector<std::string> texts;
    for (const crypto::Key& key : keys_) texts.push_back(base64_encode(key.bytes()));
    return texts;
}

Status Keys::apply(const std::string& action, const std::string& text) {
    if (action == "list") return {};
    DROVER_TRY(auto key, parse_key(text));
    std::vector<crypto::Key> next = keys_;
    const auto found =
        std::find_if(next.begin(), next.end(), [&](const crypto::Key& one) { return same(one, key); });
    if (action == "install") {
        if (found != next.end()) return {};
        if (next.size() >= kKeysMax)
            return make_error(Code::ResourceExhausted, "{} keys are installed: remove old ones first",
                              kKeysMax);
        next.push_back(std::move(key));
    } else if (action == "use") {
        if (found == next.end())
            return make_error(Code::FailedPrecondition, "the key is not installed: install it first");
        if (found == next.begin()) return {};
        std::rotate(next.begin(), found, found + 1);
    } else if (action == "remove") {
        if (found == next.begin() && found != next.end())
            return make_error(Code::FailedPrecondition, "the key is in use: use another one first");
        if (found == next.end()) return {};
        next.erase(found);
    } else {
        return make_error(Code::InvalidArgument,
                          "invalid keyring action \"{}\": expected list, install, use or remove", action);
    }
    return store(std::move(next), version_ + 1);
}

cluster::GossipKeySet Keys::to_keyring() const {
    cluster::GossipKeySet keyring;
    for (auto& key : list()) keyring.add_keys(std::move(key));
    keyring.set_version(version_);
    return keyring;
}

Status Keys::adopt(const cluster::GossipKeySet& keyring) {
    const std::vector<std::string> texts(keyring.keys().begin(), keyring.keys().end());
    if (texts.empty() || keyring.version() < version_) return {};
    if (keyring.version() == version_ && texts == list()) return {};
    if (texts.size() > kKeysMax)
        return make_error(Code::InvalidArgument, "received {} gossip keys, expected at most {}", texts.size(),
                          kKeysMax);
    std::vector<crypto::Key> next;
    for (const auto& text : texts) {
        DROVER_TRY(auto key, parse_key(text));
        next.push_back(std::move(key));
    }
    return store(std::move(next), keyring.version());
}

Status Keys::store(std::vector<crypto::Key> keys, uint64_t version) {
    if (!file_.empty()) {
        std::string text;
        for (const crypto::Key& key : keys) text += base64_encode(key.bytes()) + "\n";
        auto written = write_file_durable(file_, text);
        crypto::wipe(text);
        DROVER_CHECK(std::move(written).context("store the gossip keys"));
        // The version comes second, so that a crash cannot make old keys look new.
        if (version != version_ || path_exists(version_file()))
            DROVER_CHECK(write_file_durable(version_file(), std::to_string(version)));
    }
    version_ = version;
    keys_ = std::move(keys);
    return {};
}

Result<std::string> Keys::encrypt(std::string_view plain, std::string_view aad) const {
    return crypto::encrypt(keys_.at(0), plain, aad);
}

Result<std::string> Keys::decrypt(std::string_view ciphertext, std::string_view aad) const {
    for (const crypto::Key& key : keys_)
        if (auto plain = crypto::decrypt(key, ciphertext, aad)) return plain;
    return make_error(Code::PermissionDenied,
                      "the message is encrypted with a key that this server does not have");
}

}  // namespace drover::server::gossip
