// SPDX-License-Identifier: Apache-2.0
// Routes for the hold of a cluster that was imported from Nomad.
#include "api/server/context.h"
#include "api/server/router.h"
#include "proto/cluster/migration.pb.h"

namespace drover::api {
namespace {

void get_migration(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    ask<cluster::MigrationStatusResponse>(exchange, "Migration.Status", std::move(request),
                                          [](const ExchangePtr& on, const auto& response) {
                                              on->reply_json(model::json::encode(response.status()));
                                          });
}

template <class Request>
void write_migration(const ExchangePtr& exchange, const char* method) {
    Request request;
    if (!read_body(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    ask<cluster::MigrationWriteResponse>(exchange, method, std::move(request),
                                         answer_written<cluster::MigrationWriteResponse>);
}

void release_hold(const ExchangePtr& exchange) {
    write_migration<cluster::MigrationReleaseRequest>(exchange, "Migration.Release");
}

void return_node(const ExchangePtr& exchange) {
    write_migration<cluster::MigrationReturnRequest>(exchange, "Migration.ReturnNode");
}

constexpr Route kMigrationRoutes[] = {
    {"GET", "/v1/operator/migration", get_migration},
    {"PUT", "/v1/operator/migration/release", release_hold},
    {"PUT", "/v1/operator/migration/return", return_node},
};

}  // namespace

std::span<const Route> migration_routes() {
    return kMigrationRoutes;
}

}  // namespace drover::api
