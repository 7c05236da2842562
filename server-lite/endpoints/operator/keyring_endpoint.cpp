// SPDX-License-Identifier: Apache-2.0
// The Keyring service: lists, rotates and removes root keys.
#include "proto/cluster/root_keys.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/key_rotator.h"

namespace drover::server {
namespace {

constexpr size_t kKeysMax = 1000;

void rotate(Replica& replica, const DutyRef<KeyRotator>& current_keys, const cluster::KeyringRotateRequest& r,
            Reply<cluster::KeyringRotateResponse> done) {
    if (r.full() && r.publish_time() != 0)
        return done(
            make_error(Code::InvalidArgument,
                       "a full rotation cannot use a prepublished key: run it after the key is published"));
    if (replica.store.snapshot()->root_keys.size() >= kKeysMax)
        return done(
            make_error(Code::FailedPrecondition, "there are {} root keys: remove old ones first", kKeysMax));
    const auto keys = current_keys();
    if (!keys) return done(no_leader_error());
    keys->rotate({r.full(), r.publish_time(), r.write().request_id()}, [&replica, done = std::move(done)](
                                                                           const Result<std::string>& id) {
        if (!id) return done(id.error());
        const auto state = replica.store.snapshot();
        const auto key = state->root_keys.get(*id);
        if (!key) return done(make_error(Code::Aborted, "root key {} was removed in the meantime", *id));
        cluster::KeyringRotateResponse response;
        response.mutable_meta()->set_index(key->create_index());
        *response.mutable_key() = *key;
        done(std::move(response));
    });
}

// Responds to a retry with the key that the log entry at `index` created.
cluster::KeyringRotateResponse rotated_at(const cluster::KeyringRotateRequest& /*request*/,
                                          const State& state, uint64_t index) {
    cluster::KeyringRotateResponse response;
    response.mutable_meta()->set_index(index);
    state.root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) {
        if (key->create_index() == index) *response.mutable_key() = *key;
    });
    return response;
}

}  // namespace

void register_keyring_endpoints(Endpoints& e, Keyring& keyring, const DutyRef<KeyRotator>& current_keys) {
    using namespace cluster;
    auto& replica = e.replica();
    // A blocking query also returns when a root key gets its signing key, which completes a rotation.
    e.list<ListRequest, KeyringListResponse>(
        "Keyring.List", {TableId::RootKeys, TableId::SigningKeys},
        [](const auto&, const State& s, const ListFilter&, auto& out) -> Status {
            s.root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) { *out.add_keys() = *key; });
            return {};
        });
    e.write<KeyringRotateRequest, KeyringRotateResponse>(
        "Keyring.Rotate", bind_handler(rotate, replica, current_keys), rotated_at);
    // Only servers may call RootKeys.Store and RootKeys.Fetch; rpc/grpc_listener.cpp enforces that.
    e.handle<RootKeyBytes, RootKeyStored>("RootKeys.Store", [&keyring](auto r, auto done) {
        if (auto taken = keyring.import_key(*r); !taken) return done(std::move(taken).error());
        done(RootKeyStored());
    });
    e.handle<RootKeyIds, RootKeysFetched>("RootKeys.Fetch", [&keyring, &replica](auto r, auto done) {
        // After a restart, the keys on disk can be newer than the removals in the state.
        if (replica.log().standing().outdated)
            return done(Error(Code::Unavailable, "the server is catching up with its leader"));
        RootKeysFetched response;
        for (const auto& id : r->key_ids())
            if (keyring.load(id)) (void)keyring.export_key(id, *response.add_keys());
        done(std::move(response));
    });
    e.write<KeyringRemoveRequest, WriteMeta>("Keyring.Remove", [current_keys](auto r, auto done) {
        const auto keys = current_keys();
        if (!keys) return done(no_leader_error());
        keys->remove(r->key_id(), r->force(), r->write().request_id(), reply_with_index(std::move(done)));
    });
}

}  // namespace drover::server
