// SPDX-License-Identifier: Apache-2.0
// The Keyring service: lists, rotates and removes root keys.
#include "proto/cluster/root_keys.pb.h"
#include "server-lite/endpoints/endpoints.h"
#include "server-lite/leader/term.h"

namespace drover::server {
namespace {

constexpr size_t kKeysMax = 1000;

void rotate(Core& core, const cluster::KeyringRotateRequest& r,
            std::function<void(Result<cluster::KeyringRotateResponse>)> done) {
    if (r.full() && r.publish_time() != 0)
        return done(
            make_error(Code::InvalidArgument,
                       "a full rotation cannot use a prepublished key: run it after the key is published"));
    if (core.store.snapshot()->root_keys.size() >= kKeysMax)
        return done(
            make_error(Code::FailedPrecondition, "there are {} root keys: remove old ones first", kKeysMax));
    const auto term = core.term();
    if (!term) return done(Core::not_leading());
    term->keys.rotate(
        {r.full(), r.publish_time()}, [&core, done = std::move(done)](const Result<std::string>& id) {
            if (!id) return done(id.error());
            const auto state = core.store.snapshot();
            const auto key = state->root_keys.get(*id);
            if (!key) return done(make_error(Code::Aborted, "root key {} was removed in the meantime", *id));
            cluster::KeyringRotateResponse response;
            response.mutable_meta()->set_index(key->create_index());
            *response.mutable_key() = *key;
            done(std::move(response));
        });
}

}  // namespace

void register_keyring_endpoints(Endpoints& e) {
    using namespace cluster;
    auto& core = e.core();
    e.list<ListRequest, KeyringListResponse>(
        "Keyring.List", {TableId::RootKeys},
        [](const auto&, const State& s, const ListFilter&, auto& out) -> Status {
            s.root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) { *out.add_keys() = *key; });
            return {};
        });
    e.write<KeyringRotateRequest, KeyringRotateResponse>(
        "Keyring.Rotate", [&core](auto r, auto done) { rotate(core, *r, std::move(done)); });
    // Only servers may call these two; rpc/grpc_listener.cpp enforces that.
    e.answer<RootKeyBytes, RootKeyStored>("RootKeys.Store", [&core](auto r, auto done) {
        if (auto taken = core.keyring->import_key(*r); !taken) return done(std::move(taken).error());
        done(RootKeyStored());
    });
    e.answer<RootKeyIds, RootKeysFetched>("RootKeys.Fetch", [&core](auto r, auto done) {
        RootKeysFetched response;
        for (const auto& id : r->key_ids())
            if (core.keyring->load(id)) (void)core.keyring->export_key(id, *response.add_keys());
        done(std::move(response));
    });
    e.write<KeyringRemoveRequest, WriteMeta>("Keyring.Remove", [&core](auto r, auto done) {
        const auto term = core.term();
        if (!term) return done(Core::not_leading());
        term->keys.remove(r->key_id(), r->force(), [done](Result<uint64_t> index) {
            if (!index) return done(std::move(index).error());
            WriteMeta meta;
            meta.set_index(*index);
            done(std::move(meta));
        });
    });
}

}  // namespace drover::server
