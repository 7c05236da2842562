// SPDX-License-Identifier: Apache-2.0
// See secrets.h.
#include "migrate/snapshot/secrets.h"

#include "base/strings.h"
#include "base/uuid.h"
#include "jwt/keys.h"
#include "model/json/json.h"
#include "proto/cluster/root_keys.pb.h"

namespace drover::migrate {
namespace {

constexpr std::string_view kKmsAdvice =
    "Give Nomad's servers an active `keyring \"aead\"` block, run `nomad operator root keyring rotate -full "
    "-now`, and save a new snapshot once no key is rekeying";

// Returns the keys of a JWKS by ID, each as JSON.
std::map<std::string, std::string> published_keys(const std::string& jwks) {
    std::map<std::string, std::string> keys;
    auto set = model::json::parse_value(jwks).value_or(model::Value());
    for (auto key : (*set.mutable_map_value()->mutable_fields())["keys"].list_value().values()) {
        const auto id = (*key.mutable_map_value()->mutable_fields())["kid"].string_value();
        keys[id] = model::json::encode_value(key);
    }
    return keys;
}

// Decrypts the root key into `keyring`, and its RSA key into `signing`. Keys from before Nomad 1.7 have none.
Status unwrap_root_key(const Record& wrapped, const model::RootKeyMeta& meta, server::Keyring& keyring,
                       cmd::SigningKey& signing) {
    const auto& id = meta.key_id();
    DROVER_TRY(const auto wrapping_key, crypto::Key::from(string_member(wrapped, "KeyEncryptionKey")));
    const auto unwrap = [&](std::string_view name) {
        return crypto::decrypt(wrapping_key, string_member(member(wrapped, name), "Ciphertext"), "");
    };
    cluster::RootKeyBytes root;
    root.set_key_id(id);
    root.set_algorithm(meta.algorithm());
    DROVER_TRY(*root.mutable_key(), unwrap("WrappedDataEncryptionKey"));
    DROVER_CHECK(keyring.import_key(root));
    if (is_zero(member(wrapped, "WrappedRSAKey"))) return {};
    DROVER_TRY(const auto der, unwrap("WrappedRSAKey"));
    DROVER_TRY(const auto rsa, jwt::SigningKey::from_der(der, id));
    signing.set_public_key(rsa.public_key());
    DROVER_TRY(*signing.mutable_secret(), keyring.encrypt(id, rsa.secret(), server::SigningKeys::aad(id)));
    return {};
}

Status import_root_key(Record& record, const std::map<std::string, std::string>& published, Import& to) {
    const Record copies = std::exchange(record["WrappedKeys"], nullptr);  // one for each provider
    model::RootKeyMeta meta;
    DROVER_CHECK(fill_message(record, meta, &to.lost_fields));
    if (meta.state() == "deprecated") meta.set_state("inactive");
    const auto readable = std::find_if(copies.begin(), copies.end(), [](const Record& copy) {
        return !string_member(copy, "KeyEncryptionKey").empty();
    });
    cmd::SigningKey signing;
    signing.set_key_id(meta.key_id());
    signing.set_create_index(meta.create_index());
    signing.set_ended_index(to.state.index);
    if (readable != copies.end()) {
        DROVER_CHECK(unwrap_root_key(*readable, meta, *to.keyring, signing));
        if (meta.state() == "active" || meta.state() == "prepublished") signing.clear_ended_index();
        to.put<server::RootKeys>(meta);
    } else if (meta.state() == "active") {
        if (copies.empty())
            return Error(Code::FailedPrecondition, "the key is missing: save the snapshot without -redact");
        return make_error(Code::FailedPrecondition, "it is encrypted by the KMS provider {:?}. {}",
                          string_member(copies.front(), "Provider"), kKmsAdvice);
    } else {
        to.report.notes.insert(fmt::format(
            "Root key {} cannot be decrypted and is left out. It encrypts no variable.", meta.key_id()));
        const auto found = published.find(meta.key_id());
        if (found != published.end() && jwt::PublicKeys::from_jwks(found->second))
            signing.set_public_key(found->second);
    }
    if (!signing.public_key().empty()) to.put<server::SigningKeys>(std::move(signing));
    return {};
}

Result<std::string> reencrypt_items(const std::string& data, const cmd::StoredVariable& variable,
                                    const server::Keyring& keyring) {
    const auto& id = variable.key_id();
    if (!keyring.has(id))
        return make_error(Code::FailedPrecondition,
                          "its root key {} was removed or is encrypted by a KMS. {}", id, kKmsAdvice);
    DROVER_TRY(const auto json, keyring.decrypt(id, data, id));
    cmd::VariableItems items;
    if (!model::json::decode(fmt::format("{{\"items\":{}}}", json), items))  // its error could quote a secret
        return Error(Code::DataLoss, "expected its items to be a JSON object of strings");
    return keyring.encrypt(id, items.SerializeAsString(), server::Variables::key(variable));
}

}  // namespace

Status import_root_keys(std::vector<Record>& records, const std::optional<ApiData>& api, Import& to) {
    const auto published = published_keys(api ? api->jwks : "{}");
    for (auto& record : records)
        DROVER_CHECK(
            import_root_key(record, published, to).context("root key " + string_member(record, "KeyID")));
    const auto active = to.state.active_root_key();
    if (!active || !to.state.signing_keys.get(active->key_id()))
        return Error(Code::FailedPrecondition,
                     "there is no active root key with an RSA signing key: run `nomad operator root keyring "
                     "rotate -now` with Nomad 1.9 or later, and save a new snapshot");
    if (api && !published.contains(active->key_id()))
        return make_error(Code::FailedPrecondition,
                          "the snapshot is not from the cluster at -address, which lacks its signing key {}",
                          active->key_id());
    to.state.allocs.each([&](std::string_view id, const server::AllocPtr& record) {
        if (record->brief.terminal()) return;
        const auto& key = record->alloc->signing_key_id();
        if (key.empty() || to.state.signing_keys.get(key)) return;
        to.report.losses.insert(
            fmt::format("The key that signed the identities of allocation {}. {} the allocation in Nomad.",
                        short_id(id), api ? "Replace" : "Pass -address, or replace"));
    });
    return {};
}

Status import_variable(Record& record, Import& to) {
    cmd::StoredVariable variable;
    variable.set_key_id(string_member(record, "KeyID"));
    const std::string data = string_member(record, "Data");
    record.erase("KeyID");
    record.erase("Data");
    auto& meta = *variable.mutable_meta();
    DROVER_CHECK(fill_message(record, meta, &to.lost_fields).context("variable"));
    variable.set_lock_id(meta.lock().id());
    meta.mutable_lock()->clear_id();
    if (variable.lock_id().empty()) meta.clear_lock();
    DROVER_TRY(*variable.mutable_items(),
               reencrypt_items(data, variable, *to.keyring)
                   .context(fmt::format("variable {:?} in namespace {:?}", meta.path(), meta.namespace_())));
    to.put<server::Variables>(std::move(variable));
    return {};
}

}  // namespace drover::migrate
