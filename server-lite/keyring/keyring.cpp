// SPDX-License-Identifier: Apache-2.0
#include "server-lite/keyring/keyring.h"

#include <fcntl.h>
#include <unistd.h>

#include <cstdio>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "crypto/digest.h"
#include "model/json/json.h"
#include "proto/cluster/root_keys.pb.h"
#include "proto/raft/variable.pb.h"
#include "server-lite/keyring/keystore_cipher.h"

namespace drover::server {
namespace {

constexpr uint64_t kFileBytesMax = 64u << 10;
constexpr uint32_t kKeyFileFormat = 1;
constexpr uint32_t kEncryptedKeyFileFormat = 2;
// The maximum number of root keys in the keystore. It is twice the number that an operator can create.
constexpr size_t kKeysHeldMax = 2000;
constexpr std::string_view kFile = ".json";
constexpr std::string_view kPending = ".json.pending";

Status write_key(const std::string& path, const std::string& id, const crypto::Key& key,
                 const KeystoreCipher& cipher) {
    cmd::KeyFile file;
    file.set_format(cipher.encrypts() ? kEncryptedKeyFileFormat : kKeyFileFormat);
    file.set_key_id(id);
    file.set_algorithm(std::string(kKeyAlgorithm));
    DROVER_CHECK(cipher.put_key(key, file));
    auto text = model::json::encode(file);
    auto written = write_file_durable(path, text, 0600);
    crypto::wipe(text);
    crypto::wipe(*file.mutable_key());
    return written;
}

Result<cmd::KeyFile> read_key_file(const std::string& path, const std::string& id) {
    DROVER_TRY(auto text, read_file(path, kFileBytesMax));
    cmd::KeyFile file;
    auto decoded = model::json::decode(text, file);
    crypto::wipe(text);
    if (!decoded) return make_error(Code::DataLoss, "{}: {}", path, decoded.error().message());
    if (file.format() != kKeyFileFormat && file.format() != kEncryptedKeyFileFormat)
        return make_error(Code::Unimplemented, "{}: format {}, this version reads {} and {}", path,
                          file.format(), kKeyFileFormat, kEncryptedKeyFileFormat);
    if (file.key_id() != id || file.algorithm() != kKeyAlgorithm)
        return make_error(Code::DataLoss, "{}: found key {} for {}, expected key {} for {}", path,
                          file.key_id(), file.algorithm(), id, kKeyAlgorithm);
    return file;
}

// Returns the root key in `file`, decrypted if necessary, and wipes the copy in `file`.
Result<crypto::Key> extract_key(const std::string& path, cmd::KeyFile& file, const KeystoreCipher& cipher) {
    auto key = cipher.get_key(file);
    crypto::wipe(*file.mutable_key());
    return std::move(key).context(path);
}

}  // namespace

Result<std::unique_ptr<Keyring>> Keyring::open(std::string dir) {
    return open(std::move(dir), nullptr);
}

Result<std::unique_ptr<Keyring>> Keyring::open(std::string dir, std::shared_ptr<KeystoreCipher> cipher) {
    if (!cipher) cipher = std::make_shared<KeystoreCipher>();
    std::unique_ptr<Keyring> ring(new Keyring(std::move(dir)));
    ring->cipher_ = cipher;
    if (ring->dir_.empty()) return ring;
    const auto marker = join_path(ring->dir_, kEncryptedMarker);
    if (cipher->encrypts()) {
        DROVER_CHECK(make_dirs(ring->dir_, 0700));
        DROVER_CHECK(write_file_durable(marker, ""));
    }
    if (!path_exists(ring->dir_)) return ring;
    DROVER_TRY(auto names, list_dir(ring->dir_));
    for (const auto& name : names) {
        const bool pending = ends_with(name, kPending);
        const auto id = name.substr(0, name.find('.'));
        if (!is_uuid(id) || (!pending && name != id + std::string(kFile))) {
            // Delete temporary files left by a crash during a write. The keys in them were never used.
            if (name.find(".tmp.") != std::string::npos) ::unlink(join_path(ring->dir_, name).c_str());
            continue;
        }
        const auto path = join_path(ring->dir_, name);
        auto stored = read_key_file(path, id);
        // Fail startup if Vault cannot decrypt the file. If the file were skipped as damaged, the server
        // would replace an active key that is still intact.
        if (stored) DROVER_CHECK(cipher->unlock(*stored).context(path));
        const auto key = stored ? extract_key(path, *stored, *cipher) : Result<crypto::Key>(stored.error());
        if (!key) {
            log::error("server.keyring",
                       "a root key cannot be read: the variables that it encrypts are unavailable",
                       {{"key", id}, {"error", key.error().message()}});
            continue;
        }
        if (cipher->encrypts() || !stored->wrapped_key().empty())
            DROVER_CHECK(write_key(path, id, *key, *cipher));
        ring->keys_[id] = {std::make_shared<const crypto::Key>(*key), pending, true};
    }
    if (!cipher->encrypts()) ::unlink(marker.c_str());
    return ring;
}

Result<std::unique_ptr<Keyring>> Keyring::read_one(const std::string& dir, const std::string& id,
                                                   std::shared_ptr<KeystoreCipher> cipher) {
    if (!cipher) cipher = std::make_shared<KeystoreCipher>();
    const auto pending = join_path(dir, id + std::string(kPending));
    const auto path = path_exists(pending) ? pending : join_path(dir, id + std::string(kFile));
    DROVER_TRY(auto stored, read_key_file(path, id));
    // unlock() is not thread-safe, but a running server's cipher is already unlocked.
    if (!cipher->get_key(stored)) DROVER_CHECK(cipher->unlock(stored).context(path));
    DROVER_TRY(const auto key, extract_key(path, stored, *cipher));
    DROVER_TRY(auto ring, open(""));
    DROVER_CHECK(ring->store(id, key));
    return ring;
}

std::string Keyring::file(const std::string& id, bool pending) const {
    return join_path(dir_, id + std::string(pending ? kPending : kFile));
}

Status Keyring::store(const std::string& id, const crypto::Key& key) {
    if (!dir_.empty()) {
        DROVER_CHECK(make_dirs(dir_, 0700));
        DROVER_CHECK(write_key(file(id, true), id, key, *cipher_).context("store a root key"));
    }
    std::lock_guard lock(mutex_);
    keys_.try_emplace(id, Entry{std::make_shared<const crypto::Key>(key), true}).first->second.loaded = false;
    return {};
}

Result<std::string> Keyring::make(std::string id) {
    DROVER_TRY(const auto key, crypto::Key::random());
    DROVER_CHECK(store(id, key));
    return id;
}

Status Keyring::import_key(const cluster::RootKeyBytes& given) {
    const auto& id = given.key_id();
    if (!is_uuid(id) || given.algorithm() != kKeyAlgorithm || given.key().size() != crypto::Key::kBytes)
        return make_error(Code::InvalidArgument,
                          "root key \"{}\" for \"{}\" with {} bytes: expected a UUID, {} and {} bytes", id,
                          given.algorithm(), given.key().size(), kKeyAlgorithm, crypto::Key::kBytes);
    const std::lock_guard importing(import_mutex_);
    {
        const std::lock_guard lock(mutex_);
        if (const auto here = keys_.find(id); here != keys_.end()) {
            if (here->second.key->bytes() == given.key()) return {};
            return make_error(Code::AlreadyExists, "another root key is stored as {}", id);
        }
        if (keys_.size() >= kKeysHeldMax)
            return make_error(Code::ResourceExhausted, "there are {} root keys: remove old ones first",
                              keys_.size());
    }
    DROVER_TRY(const auto key, crypto::Key::from(given.key()));
    return store(id, key);
}

Status Keyring::export_key(const std::string& id, cluster::RootKeyBytes& to) const {
    DROVER_TRY(const auto key, find(id));
    to.set_key_id(id);
    to.set_algorithm(std::string(kKeyAlgorithm));
    to.set_key(std::string(key->bytes()));
    return {};
}

Status Keyring::copy_from(const Keyring& other, const std::string& id) {
    cluster::RootKeyBytes key;
    if (!other.export_key(id, key)) return {};
    auto taken = import_key(key);
    crypto::wipe(*key.mutable_key());
    return taken;
}

bool Keyring::load(const std::string& id) {
    const std::lock_guard lock(mutex_);
    if (keys_.contains(id)) return true;
    if (dir_.empty() || !is_uuid(id)) return false;
    for (const bool pending : {false, true}) {
        const auto path = file(id, pending);
        auto stored = read_key_file(path, id);
        if (!stored) continue;
        const auto key = extract_key(path, *stored, *cipher_);
        if (!key) continue;
        if (const auto written = cipher_->encrypts() ? write_key(path, id, *key, *cipher_) : Status();
            !written)
            log::error("server.keyring", "cannot encrypt a key file", {{"error", written.error().message()}});
        keys_[id] = {std::make_shared<const crypto::Key>(*key), pending, true};
        return true;
    }
    return false;
}

bool Keyring::was_loaded(const std::string& id) const {
    const std::lock_guard lock(mutex_);
    const auto found = keys_.find(id);
    return found != keys_.end() && found->second.loaded;
}

Status Keyring::move(const std::string& id, bool pending) {
    const auto found = keys_.find(id);
    if (found == keys_.end() || found->second.pending == pending) return {};
    if (!dir_.empty() && std::rename(file(id, !pending).c_str(), file(id, pending).c_str()) != 0)
        return Error::from_errno(fmt::format("rename {}", file(id, !pending)));
    found->second.pending = pending;
    return {};
}

Status Keyring::retire(const std::string& id) {
    std::lock_guard lock(mutex_);
    DROVER_CHECK(move(id, true));
    // Sync the rename before the key's removal is logged. Otherwise a crash could undo the rename, and the
    // file would never be deleted.
    return dir_.empty() || !keys_.contains(id) ? Status() : fsync_dir(dir_);
}

void Keyring::settle(const std::string& id, Resolution resolution) {
    std::lock_guard lock(mutex_);
    if (resolution == Resolution::Keep) {
        // If the rename fails, the file stays pending and the next server start tries again.
        if (auto moved = move(id, false); !moved)
            log::warn("server.keyring", "failed to rename a root key file",
                      {{"error", moved.error().message()}});
        return;
    }
    const auto found = keys_.find(id);
    if (found == keys_.end()) return;
    const auto path = file(id, found->second.pending);
    if (!dir_.empty() && ::unlink(path.c_str()) != 0)
        log::error("server.keyring", "a root key's file cannot be removed",
                   {{"file", path}, {"error", Error::from_errno("unlink").message()}});
    keys_.erase(found);
}

void Keyring::settle_all(const std::function<bool(const std::string&)>& known) {
    std::vector<std::string> pending;
    {
        std::lock_guard lock(mutex_);
        for (const auto& [id, held] : keys_)
            if (held.pending) pending.push_back(id);
    }
    for (const auto& id : pending) settle(id, known(id) ? Resolution::Keep : Resolution::Discard);
}

bool Keyring::has(const std::string& id) const {
    std::lock_guard lock(mutex_);
    return keys_.contains(id);
}

Result<std::shared_ptr<const crypto::Key>> Keyring::find(const std::string& id) const {
    std::lock_guard lock(mutex_);
    const auto found = keys_.find(id);
    if (found == keys_.end())
        return make_error(Code::DataLoss, "root key {} is not on this server{}", id,
                          dir_.empty() ? "" : fmt::format(": {} is missing or damaged", file(id, false)));
    return found->second.key;
}

Result<std::string> Keyring::encrypt(const std::string& id, std::string_view plain,
                                     std::string_view aad) const {
    DROVER_TRY(auto key, find(id));
    return crypto::encrypt(*key, plain, aad);
}

Result<std::string> Keyring::decrypt(const std::string& id, std::string_view ciphertext,
                                     std::string_view aad) const {
    DROVER_TRY(auto key, find(id));
    return crypto::decrypt(*key, ciphertext, aad);
}

Result<std::string> Keyring::hmac(const std::string& id, std::string_view message) const {
    DROVER_TRY(auto key, find(id));
    return crypto::hmac_sha256(key->bytes(), message);
}

}  // namespace drover::server
