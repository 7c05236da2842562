// SPDX-License-Identifier: Apache-2.0
// The snapshot methods of the Operator service.
#include "base/files.h"
#include "base/strings.h"
#include "proto/cluster/operator.pb.h"
#include "server-lite/backup/save_restore.h"
#include "server-lite/backup/transfers.h"
#include "server-lite/endpoints/endpoints.h"

namespace drover::server {
namespace {

constexpr size_t kWrappedKeyBytesMax = 4096;

// Closes the file of a transfer that its caller abandons.
void expire_transfer(Core& core, const std::shared_ptr<Transfers>& files, const std::string& id) {
    if (const auto deadline = files->expire(id, core.runtime.mono_now()))
        core.timers.schedule(*deadline, [&core, files, id] { expire_transfer(core, files, id); });
}

Result<cluster::SaveResponse> offer_snapshot(Core& core, const std::shared_ptr<Transfers>& files,
                                             const std::optional<DataKey>& data_key) {
    const auto current = core.store.snapshot();
    cluster::SaveResponse response;
    response.set_id(core.runtime.new_uuid());
    response.mutable_meta()->set_index(current->index);
    response.mutable_meta()->set_known_leader(core.log->standing().leader.has_value());
    const auto write = [&](int fd) -> Status {
        DROVER_TRY(const auto written, save_snapshot(core, *current, fd, data_key));
        response.set_size(written.bytes);
        response.set_sha256(base64_encode(written.sha256));
        return {};
    };
    DROVER_TRY(auto file, files->stage(write));
    DROVER_CHECK(files->offer(response.id(), std::move(file), response.size(), core.runtime.mono_now()));
    expire_transfer(core, files, response.id());
    return response;
}

Result<DataKey> data_key_of(const cluster::SaveWithKeysRequest& request) {
    const auto& wrapped = request.wrapped_key();
    if (request.data_key().size() != Key::kBytes || wrapped.empty() || wrapped.size() > kWrappedKeyBytesMax)
        return make_error(Code::InvalidArgument,
                          "the data key has {} bytes and its wrapped form {}, expected {} and 1 to {}",
                          request.data_key().size(), wrapped.size(), Key::kBytes, kWrappedKeyBytesMax);
    DROVER_TRY(const auto key, Key::from(request.data_key()));
    return DataKey{key, wrapped};
}

Result<cluster::WriteMeta> restore_upload(Core& core, Transfers& files,
                                          const cluster::RestoreRequest& request) {
    DROVER_TRY(const auto file, files.take(request.id(), request.size()));
    DROVER_TRY(const auto index, restore_snapshot(core, file.get(), request));
    cluster::WriteMeta meta;
    meta.set_index(index);
    return meta;
}

}  // namespace

void register_snapshot_endpoints(Endpoints& e) {
    using namespace cluster;
    auto& core = e.core();
    const auto files = std::make_shared<Transfers>(
        core.options.data_dir.empty() ? "" : join_path(core.options.data_dir, "server"));
    e.inquire<ListRequest, SaveResponse>("Operator.Save", [&core, files](auto, auto done) {
        done(offer_snapshot(core, files, std::nullopt));
    });
    e.inquire<SaveWithKeysRequest, SaveResponse>("Operator.SaveWithKeys", [&core, files](auto r, auto done) {
        auto key = data_key_of(*r);
        if (!key) return done(std::move(key).error());
        done(offer_snapshot(core, files, *key));
    });
    e.inquire<ReadPieceRequest, Piece>("Operator.ReadPiece", [&core, files](auto r, auto done) {
        auto data = files->read(r->id(), r->offset(), core.runtime.mono_now());
        if (!data) return done(std::move(data).error());
        Piece piece;
        piece.set_data(std::move(*data));
        done(std::move(piece));
    });
    e.inquire<WritePieceRequest, Empty>("Operator.WritePiece", [&core, files](auto r, auto done) {
        auto written = files->write(r->id(), r->offset(), r->data(), core.runtime.mono_now());
        if (r->offset() == 0) expire_transfer(core, files, r->id());
        if (!written) return done(std::move(written).error());
        done(Empty());
    });
    // Restoring a large snapshot is slow, so it runs on the read pool rather than delaying writes.
    e.write<RestoreRequest, WriteMeta>("Operator.Restore", [&core, files](auto r, auto done) {
        if (!core.reads.post([&core, files, r, done] { done(restore_upload(core, *files, *r)); }))
            done(Error(Code::Cancelled, "the server is shutting down"));
    });
}

}  // namespace drover::server
