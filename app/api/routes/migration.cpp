// SPDX-License-Identifier: Apache-2.0
// Routes for the hold of a cluster that was imported from Nomad.
#include "api/server/context.h"
#include "api/server/router.h"
#include "proto/cluster/migration.pb.h"

namespace drover::api {
namespace {

constexpr Route kMigrationRoutes[] = {
    {"GET", "/v1/operator/migration",
     rpc<cluster::ListRequest>("Migration.Status").returns("status").without_meta_headers()},
    {"PUT", "/v1/operator/migration/release",
     rpc<cluster::MigrationReleaseRequest>("Migration.Release").body()},
    {"PUT", "/v1/operator/migration/return",
     rpc<cluster::MigrationReturnRequest>("Migration.ReturnNode").body()},
};

}  // namespace

std::span<const Route> migration_routes() {
    return kMigrationRoutes;
}

}  // namespace drover::api
