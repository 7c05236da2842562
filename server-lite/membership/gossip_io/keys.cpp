// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/gossip_io/keys.h"

#include <algorithm>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"

namespace drover::server::gossip {
namespace {

constexpr size_t kKeysMax = 16;

// A key is secret: what is wrong with it is said without it.
Result<Key> parse_key(const std::string& text) {
    auto bytes = base64_decode(text);
    const bool fits = bytes && (bytes->size() == 16 || bytes->size() == 24 || bytes->size() == 32);
    if (!fits) {
        if (bytes) wipe(*bytes);
        return make_error(
            Code::InvalidArgument,
            "the gossip key is not base64 of 16, 24 or 32 bytes: `drover operator gossip keyring "
            "generate` makes one");
    }
    auto key = Key::from(*bytes);
    wipe(*bytes);
    return key;
}

bool same(const Key& a, const Key& b) {
    return a.bytes() == b.bytes();
}

}  // namespace

Result<Keys> Keys::open(std::string file, const std::string& encrypt) {
    Keys keys;
    keys.file_ = std::move(file);
    std::vector<Key> configured;
    if (!encrypt.empty()) {
        DROVER_TRY(auto key, parse_key(encrypt));
        configured.push_back(std::move(key));
    }
    if (keys.file_.empty() || !path_exists(keys.file_)) {
        if (!configured.empty()) DROVER_CHECK(keys.keep(std::move(configured)));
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
    wipe(text);
    if (!configured.empty() && (keys.keys_.empty() || !same(keys.keys_[0], configured[0])))
        log::warn("server.gossip",
                  "server { encrypt } is not used: the keys of an earlier start are there, and may have been "
                  "rotated",
                  {{"file", keys.file_}});
    return keys;
}

std::vector<std::string> Keys::list() const {
    std::vector<std::string> texts;
    for (const Key& key : keys_) texts.push_back(base64_encode(key.bytes()));
    return texts;
}

Status Keys::act(const std::string& action, const std::string& text) {
    if (action == "list") return {};
    DROVER_TRY(auto key, parse_key(text));
    std::vector<Key> next = keys_;
    const auto found = std::find_if(next.begin(), next.end(), [&](const Key& one) { return same(one, key); });
    if (action == "install") {
        if (found != next.end()) return {};
        if (next.size() >= kKeysMax)
            return make_error(Code::ResourceExhausted, "{} keys are installed: remove old ones first",
                              kKeysMax);
        next.push_back(std::move(key));
    } else if (action == "use") {
        if (found == next.end())
            return make_error(Code::FailedPrecondition, "the key is not installed: install it first");
        std::rotate(next.begin(), found, found + 1);
    } else if (action == "remove") {
        if (found == next.begin() && found != next.end())
            return make_error(Code::FailedPrecondition, "the key is in use: use another one first");
        if (found == next.end()) return {};
        next.erase(found);
    } else {
        return make_error(Code::InvalidArgument,
                          "keyring action \"{}\": list, install, use or remove is expected", action);
    }
    return keep(std::move(next));
}

Status Keys::keep(std::vector<Key> keys) {
    if (!file_.empty()) {
        std::string text;
        for (const Key& key : keys) text += base64_encode(key.bytes()) + "\n";
        auto written = write_file_durable(file_, text);
        wipe(text);
        DROVER_CHECK(std::move(written).context("store the gossip keys"));
    }
    keys_ = std::move(keys);
    return {};
}

Result<std::string> Keys::encrypt(std::string_view plain, std::string_view about) const {
    return server::encrypt(keys_.at(0), plain, about);
}

Result<std::string> Keys::decrypt(std::string_view sealed, std::string_view about) const {
    for (const Key& key : keys_)
        if (auto plain = server::decrypt(key, sealed, about)) return plain;
    return make_error(Code::PermissionDenied, "it is encrypted with a key that this server does not have");
}

}  // namespace drover::server::gossip
