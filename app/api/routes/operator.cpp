// SPDX-License-Identifier: Apache-2.0
// /v1/operator routes for Raft peers, autopilot and snapshots.
#include <unistd.h>

#include "api/server/body_pump.h"
#include "api/server/context.h"
#include "api/server/router.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "proto/cluster/restore.pb.h"

namespace drover::api {
namespace {

constexpr size_t kUploadPieceBytes = 1u << 20;
constexpr size_t kDataKeyBytes = 32;
constexpr int kUploadTries = 3;  // the upload restarts if the leader changes

void remove_peer(const ExchangePtr& exchange) {
    cluster::RemovePeerRequest request;
    read_write(exchange, *request.mutable_write());
    request.set_id(exchange->request.param_or("id", ""));
    if (request.id().empty() || exchange->request.param("address"))
        return exchange->fail(400, "Must specify ?id with the id of the server to remove, and no ?address");
    ask<cluster::WriteMeta>(exchange, "Operator.RemovePeer", std::move(request), answer_done);
}

void transfer_leadership(const ExchangePtr& exchange) {
    cluster::TransferLeadershipRequest request;
    read_write(exchange, *request.mutable_write());
    request.set_id(exchange->request.param_or("id", ""));
    request.set_address(exchange->request.param_or("address", ""));
    if (request.id().empty() == request.address().empty())
        return exchange->fail(400, "Must specify either ?id or ?address of the new leader");
    ask<cluster::TransferLeadershipResponse>(
        exchange, "Operator.TransferLeadership", std::move(request),
        [](const ExchangePtr& on, auto& response) {
            on->reply_json(fmt::format(R"({{"From":{},"To":{},"Noop":{},"Err":null}})",
                                       model::json::encode(response.from()),
                                       model::json::encode(response.to()), response.noop()));
        });
}

void set_autopilot(const ExchangePtr& exchange) {
    cluster::SetAutopilotRequest request;
    if (!read_body(exchange, *request.mutable_autopilot())) return;
    read_write(exchange, *request.mutable_write());
    if (const auto cas = exchange->request.param("cas")) {
        const auto index = parse_uint(*cas);
        if (!index)
            return exchange->fail(400, fmt::format("Error parsing cas value: \"{}\" is not a number", *cas));
        request.set_cas_index(*index);
    }
    ports::call<cluster::SetAutopilotResponse>(
        exchange->cluster(), "Operator.SetAutopilot", std::move(request),
        [exchange](Result<cluster::SetAutopilotResponse> response) {
            if (response) return exchange->reply_json(response->updated() ? "true" : "false");
            if (response.error().code() == Code::InvalidArgument)
                return exchange->fail(400, response.error());
            exchange->fail(response.error());
        },
        exchange->cancel);
}

void server_health(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    ask<cluster::OperatorHealth>(exchange, "Operator.Health", std::move(request),
                                 [](const ExchangePtr& on, auto& health) {
                                     Response response;
                                     response.status = health.healthy() ? 200 : 429;
                                     response.body = model::json::encode(health);
                                     on->reply(std::move(response));
                                 });
}

// Decodes the X-Drover-Data-Key header into `key`, which is empty if the header is absent. If the header is
// invalid, responds with 400 and returns false.
bool read_data_key(const ExchangePtr& exchange, std::string& key) {
    const auto header = exchange->request.header("x-drover-data-key");
    key = base64_decode(header).value_or("");
    if (header.empty() || key.size() == kDataKeyBytes) return true;
    exchange->fail(400, fmt::format("X-Drover-Data-Key: expected {} bytes in base64", kDataKeyBytes));
    return false;
}

// Streams the snapshot in chunks from the server that created it.
void save_snapshot(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    cluster::ReadPieceRequest next;
    *next.mutable_query() = request.query();
    auto send = [next](const ExchangePtr& on, auto& saved) mutable {
        auto headers = meta_headers(saved.meta());
        headers.emplace_back("Digest", "sha-256=" + saved.sha256());
        next.set_id(saved.id());
        auto& cluster = on->cluster();
        send_chunks(
            on, "application/x-gzip",
            [&cluster, next,
             size = saved.size()](const std::function<void()>&) mutable -> std::optional<Chunk> {
                auto piece = ports::call_sync<cluster::Piece>(cluster, "Operator.ReadPiece", next);
                if (!piece || piece->data().empty()) return Chunk{"", false, true};
                next.set_offset(next.offset() + piece->data().size());
                return Chunk{std::move(*piece->mutable_data()), next.offset() >= size, false};
            },
            std::move(headers));
    };
    cluster::SaveWithKeysRequest with_keys;
    if (!read_data_key(exchange, *with_keys.mutable_data_key())) return;
    with_keys.set_wrapped_key(valid_utf8(exchange->request.header("x-drover-wrapped-key")));
    if (with_keys.data_key().empty() != with_keys.wrapped_key().empty())
        return exchange->fail(400,
                              "Must specify both X-Drover-Data-Key and X-Drover-Wrapped-Key, or neither");
    if (with_keys.data_key().empty())
        return ask<cluster::SaveResponse>(exchange, "Operator.Save", std::move(request), send);
    *with_keys.mutable_query() = request.query();
    ask<cluster::SaveResponse>(exchange, "Operator.SaveWithKeys", std::move(with_keys), send);
}

// Uploads the snapshot to the leader and calls `method`. Returns NotFound if the leader changed.
template <class Outcome>
Result<Outcome> upload(Exchange& exchange, const char* method, cluster::RestoreRequest restore) {
    auto& cluster = exchange.cluster();
    cluster::WritePieceRequest piece;
    piece.set_id(restore.id());
    *piece.mutable_write() = restore.write();
    for (uint64_t offset = 0;;) {
        auto& data = *piece.mutable_data();
        data.resize(kUploadPieceBytes);
        const auto count =
            ::pread(exchange.request.body_file->get(), data.data(), data.size(), static_cast<off_t>(offset));
        if (count < 0) return Error::from_errno("read the request's body");
        if (count == 0 && offset > 0) break;
        data.resize(static_cast<size_t>(count));
        piece.set_offset(offset);
        piece.mutable_write()->set_request_id(new_uuid());
        DROVER_CHECK(ports::call_sync<cluster::Empty>(cluster, "Operator.WritePiece", piece));
        offset += static_cast<uint64_t>(count);
        restore.set_size(offset);
        if (count == 0) break;
    }
    return ports::call_sync<Outcome>(cluster, method, restore);
}

template <class Outcome>
void submit_snapshot(const ExchangePtr& exchange, const char* method) {
    if (!exchange->request.body_file)
        return exchange->fail(400, "Request body is empty: expected a snapshot");
    exchange->run_stream([exchange, method] {
        cluster::RestoreRequest request;
        bool force = false;
        if (!read_flag(exchange, "force", force) || !read_data_key(exchange, *request.mutable_data_key()))
            return;
        request.set_force(force);
        read_write(exchange, *request.mutable_write());
        request.mutable_write()->set_request_id(new_uuid());  // shared by all attempts, for deduplication
        request.mutable_write()->clear_request_time();        // it belongs to the caller's ID
        Result<Outcome> done = Error(Code::Unavailable, "");
        for (int i = 0; i < kUploadTries; ++i) {
            request.set_id(new_uuid());
            done = upload<Outcome>(*exchange, method, request);
            if (done || done.error().code() != Code::NotFound) break;
        }
        if (!done && done.error().code() == Code::InvalidArgument) return exchange->fail(400, done.error());
        if (!done) return exchange->fail(done.error());
        if (std::is_same_v<Outcome, cluster::WriteMeta>) return exchange->reply_empty();
        exchange->reply_json(model::json::encode(*done));
    });
}

void restore_snapshot(const ExchangePtr& exchange) {
    submit_snapshot<cluster::WriteMeta>(exchange, "Operator.Restore");
}

// A route of its own, because an older agent would ignore a query parameter and restore the snapshot.
void preview_restore(const ExchangePtr& exchange) {
    submit_snapshot<cluster::RestorePreview>(exchange, "Restores.Preview");
}

void finish_restore(const ExchangePtr& exchange) {
    cluster::RestoreFinishRequest request;
    read_write(exchange, *request.mutable_write());
    ask<cluster::WriteMeta>(exchange, "Restores.Finish", std::move(request), answer_done);
}

constexpr Route kOperatorRoutes[] = {
    {"GET", "/v1/operator/raft/configuration",
     rpc<cluster::ListRequest>("Operator.Peers").without_meta_headers()},
    {"DELETE", "/v1/operator/raft/peer", remove_peer},
    {"PUT", "/v1/operator/raft/transfer-leadership", transfer_leadership},
    {"GET", "/v1/operator/autopilot/configuration",
     rpc<cluster::ListRequest>("Operator.Autopilot").returns("autopilot")},
    {"PUT", "/v1/operator/autopilot/configuration", set_autopilot},
    {"GET", "/v1/operator/autopilot/health", server_health},
    {"GET", "/v1/operator/snapshot", save_snapshot},
    {"PUT", "/v1/operator/snapshot", restore_snapshot, {}, true},
    {"PUT", "/v1/operator/snapshot/preview", preview_restore, {}, true},
    {"GET", "/v1/operator/snapshot/status",
     rpc<cluster::ListRequest>("Restores.Status").without_meta_headers()},
    {"PUT", "/v1/operator/snapshot/finish", finish_restore},
};

}  // namespace

std::span<const Route> operator_routes() {
    return kOperatorRoutes;
}

}  // namespace drover::api
