// SPDX-License-Identifier: Apache-2.0
// The snapshot methods of the Operator service.
#include <future>

#include "base/files.h"
#include "base/strings.h"
#include "proto/cluster/restore.pb.h"
#include "server-lite/backup/save_restore.h"
#include "server-lite/backup/transfers.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/keyring/key_exchange.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/leader.h"
#include "server-lite/runtime/shutdown_error.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

constexpr size_t kWrappedKeyBytesMax = 4096;
constexpr int64_t kFeatureLevelWaitNs = 15 * kSecond;

// Closes the file of a transfer that its caller abandons.
void expire_transfer(Replica& replica, const std::shared_ptr<Transfers>& files, const std::string& id) {
    if (const auto deadline = files->expire(id, replica.runtime.mono_now()))
        replica.timers.schedule(*deadline, [&replica, files, id] { expire_transfer(replica, files, id); });
}

Result<cluster::SaveResponse> offer_snapshot(Replica& replica, Keyring& keyring,
                                             const std::shared_ptr<Transfers>& files,
                                             const std::optional<DataKey>& data_key) {
    const auto current = replica.store.snapshot();
    cluster::SaveResponse response;
    response.set_id(replica.runtime.new_uuid());
    response.mutable_meta()->set_index(current->index);
    response.mutable_meta()->set_known_leader(replica.log().standing().leader.has_value());
    const auto write = [&](int fd) -> Status {
        DROVER_TRY(const auto written, save_snapshot(replica, keyring, *current, fd, data_key));
        response.set_size(written.bytes);
        response.set_sha256(base64_encode(written.sha256));
        return {};
    };
    DROVER_TRY(auto file, files->stage(write));
    DROVER_CHECK(files->offer(response.id(), std::move(file), response.size(), replica.runtime.mono_now()));
    expire_transfer(replica, files, response.id());
    return response;
}

Result<DataKey> data_key_of(const cluster::SaveWithKeysRequest& request) {
    const auto& wrapped = request.wrapped_key();
    if (request.data_key().size() != crypto::Key::kBytes || wrapped.empty() ||
        wrapped.size() > kWrappedKeyBytesMax)
        return make_error(Code::InvalidArgument,
                          "the data key has {} bytes and its wrapped form {}, expected {} and 1 to {}",
                          request.data_key().size(), wrapped.size(), crypto::Key::kBytes,
                          kWrappedKeyBytesMax);
    DROVER_TRY(const auto key, crypto::Key::from(request.data_key()));
    return DataKey{key, wrapped};
}

// Waits for the cluster to reach `level`. A new cluster raises its feature level only once the leader has
// probed every server, and a restore is often its first request.
Status await_feature_level(const Replica& replica, const DutyRef<Leader>& current_leader, uint32_t level) {
    const auto deadline = replica.runtime.mono_now() + kFeatureLevelWaitNs;
    while (state::feature_level(*replica.store.snapshot()) < level) {
        const auto term = current_leader();
        if (!term) return no_leader_error();
        // Do not return Unavailable here: the caller would retry, but its uploaded snapshot has already been
        // consumed.
        if (replica.runtime.mono_now() > deadline)
            return make_error(Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel, "{}",
                              term->upgrades.refusal(level, "this snapshot").message());
        const auto tick = std::make_shared<std::promise<void>>();
        const auto ticked = tick->get_future();
        term->after(50 * kMillisecond, [tick] { tick->set_value(); });
        // The wait has a timeout because the timer never fires if this server loses leadership.
        ticked.wait_for(std::chrono::seconds(1));
    }
    return {};
}

// Passes an uploaded snapshot to `use`, which restores or previews it.
template <class T>
Result<T> use_upload(Result<T> (*use)(const RestoreTarget&, int, const cluster::RestoreRequest&),
                     Replica& replica, Keyring& keyring, KeyExchange* key_exchange,
                     const DutyRef<Leader>& current_leader, Transfers& files,
                     const cluster::RestoreRequest& request) {
    DROVER_TRY(const auto file, files.take(request.id(), request.size()));
    const auto term = current_leader();
    if (!term) return no_leader_error();
    const RestoreTarget target{replica, keyring, key_exchange, term->number(), [&](uint32_t level) {
                                   return await_feature_level(replica, current_leader, level);
                               }};
    return use(target, file.get(), request);
}

}  // namespace

void register_snapshot_endpoints(Endpoints& e, Keyring& keyring, KeyExchange* key_exchange,
                                 const DutyRef<Leader>& current_leader) {
    using namespace cluster;
    auto& replica = e.replica();
    auto& read_pool = e.read_pool();
    const auto files = std::make_shared<Transfers>(
        replica.options.data_dir.empty() ? "" : join_path(replica.options.data_dir, "server"));
    e.handle<ListRequest, SaveResponse>({"Operator.Save", RunOn::ReadPool},
                                        [&replica, &keyring, files](auto, auto done) {
                                            done(offer_snapshot(replica, keyring, files, std::nullopt));
                                        });
    e.handle<SaveWithKeysRequest, SaveResponse>({"Operator.SaveWithKeys", RunOn::ReadPool},
                                                [&replica, &keyring, files](auto r, auto done) {
                                                    auto key = data_key_of(*r);
                                                    if (!key) return done(std::move(key).error());
                                                    done(offer_snapshot(replica, keyring, files, *key));
                                                });
    e.handle<ReadPieceRequest, Piece>(
        {"Operator.ReadPiece", RunOn::ReadPool}, [&replica, files](auto r, auto done) {
            auto data = files->read(r->id(), r->offset(), replica.runtime.mono_now());
            if (!data) return done(std::move(data).error());
            Piece piece;
            piece.set_data(std::move(*data));
            done(std::move(piece));
        });
    e.handle<WritePieceRequest, Empty>(
        {"Operator.WritePiece", RunOn::ReadPool}, [&replica, files](auto r, auto done) {
            auto written = files->write(r->id(), r->offset(), r->data(), replica.runtime.mono_now());
            if (r->offset() == 0) expire_transfer(replica, files, r->id());
            if (!written) return done(std::move(written).error());
            done(Empty());
        });
    e.handle<RestoreRequest, RestorePreview>(
        {"Restores.Preview", RunOn::ReadPool},
        [&replica, &keyring, key_exchange, current_leader, files](auto r, auto done) {
            done(use_upload(preview_snapshot, replica, keyring, key_exchange, current_leader, *files, *r));
        });
    // Restoring a large snapshot is slow, so it runs on the read pool rather than delaying writes.
    e.write<RestoreRequest, WriteMeta>("Operator.Restore", [&replica, &read_pool, &keyring, key_exchange,
                                                            current_leader, files](auto r, auto done) {
        if (!read_pool.post([&replica, &keyring, key_exchange, current_leader, files, r, done] {
                reply_with_index(done)(
                    use_upload(restore_snapshot, replica, keyring, key_exchange, current_leader, *files, *r));
            }))
            done(shutdown_error());
    });
}

}  // namespace drover::server
