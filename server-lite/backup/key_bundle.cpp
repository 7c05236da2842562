// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/key_bundle.h"

#include "base/strings.h"
#include "proto/cluster/root_keys.pb.h"
#include "server-lite/ca/stored_ca.h"

namespace drover::server {
namespace {

struct PlainRootKeys {
    ~PlainRootKeys() {
        for (auto& key : *list.mutable_keys()) crypto::wipe(*key.mutable_key());
    }
    cluster::RootKeysFetched list;
};

Status check_key_decrypts(const State& state, const Keyring& keys, const std::string& id) {
    const auto decrypts = [&](std::string_view ciphertext, std::string_view aad) {
        auto plain = keys.decrypt(id, ciphertext, aad);
        if (plain) crypto::wipe(*plain);
        return plain.has_value();
    };
    Status status;
    state.variables.each_in(Variables::ByRootKey, id, [&](const RowPtr<Variables>& variable) {
        if (decrypts(variable->items(), Variables::key(*variable))) return true;
        status = make_error(Code::DataLoss, "root key {} does not decrypt variable {} in namespace {}", id,
                            variable->meta().path(), variable->meta().namespace_());
        return false;
    });
    if (const auto signing = state.signing_keys.get(id);
        signing && !decrypts(signing->secret(), SigningKeys::aad(id)))
        return make_error(Code::DataLoss, "root key {} does not decrypt its signing key", id);
    return status;
}

}  // namespace

std::vector<std::string> root_key_ids(const State& state) {
    std::vector<std::string> ids;
    state.root_keys.each(
        [&](std::string_view, const RowPtr<RootKeys>& key) { ids.push_back(key->key_id()); });
    return ids;
}

Status check_root_keys(const State& state, const Keyring& keys) {
    std::vector<std::string> missing;
    for (const auto& id : root_key_ids(state)) {
        const auto use = state.root_keys.get(id)->state();
        const auto variables = state.variables.in(Variables::ByRootKey, id).size();
        if (keys.has(id))
            DROVER_CHECK(check_key_decrypts(state, keys, id));
        else if (variables > 0 || use == "active" || use == "prepublished")
            missing.push_back(fmt::format("{} ({}, {} variable(s))", id, use, variables));
    }
    const auto ca = state.cluster_ca.get("");
    if (ca && !keys.has(ca->root_key_id())) missing.push_back(ca->root_key_id() + " (the cluster CA)");
    if (!missing.empty())
        return make_error(Code::FailedPrecondition, "root keys are missing: {}", join(missing, ", "));
    if (ca) DROVER_CHECK(decrypt_ca(*ca, keys));
    return {};
}

Result<cmd::KeyBundle> encrypt_key_bundle(const State& state, const Keyring& keys, const DataKey& data_key) {
    PlainRootKeys plain;
    // Export and check a private copy of the keys, because another thread could change `keys` between those
    // two steps.
    DROVER_TRY(const auto included, Keyring::open(""));
    for (const auto& id : root_key_ids(state)) {
        DROVER_CHECK(included->copy_from(keys, id));
        if (included->has(id)) DROVER_CHECK(included->export_key(id, *plain.list.add_keys()));
    }
    DROVER_CHECK(check_root_keys(state, *included));
    auto bytes = plain.list.SerializeAsString();
    auto ciphertext = crypto::encrypt(data_key.key, bytes, data_key.wrapped);
    crypto::wipe(bytes);
    if (!ciphertext) return std::move(ciphertext).error();
    cmd::KeyBundle bundle;
    bundle.set_wrapped_key(data_key.wrapped);
    bundle.set_root_keys(std::move(*ciphertext));
    return bundle;
}

Status decrypt_key_bundle(const cmd::KeyBundle& bundle, const crypto::Key& data_key, Keyring& into) {
    auto bytes = crypto::decrypt(data_key, bundle.root_keys(), bundle.wrapped_key());
    PlainRootKeys plain;
    if (!bytes || !plain.list.ParseFromString(*bytes))
        return Error(Code::InvalidArgument, "keys.json is damaged, or the data key is from another snapshot");
    crypto::wipe(*bytes);
    for (const auto& key : plain.list.keys()) DROVER_CHECK(into.import_key(key).context("keys.json"));
    return {};
}

}  // namespace drover::server
