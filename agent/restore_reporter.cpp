// SPDX-License-Identifier: Apache-2.0
#include "agent/restore_reporter.h"

#include <boost/asio/thread_pool.hpp>

#include "base/log.h"
#include "model/inventory_jobs.h"
#include "ports/cluster_port.h"
#include "proto/cluster/restore.pb.h"

namespace drover::agent {

RestoreReporter::RestoreReporter(boost::asio::io_context& io, boost::asio::thread_pool& pool,
                                 ports::ClusterPort& cluster, const Identity& identity,
                                 AllocRegistry& registry, const HostVolumes& volumes,
                                 std::function<void()> merged)
    : way_back_(std::make_shared<WayBack>(boost::asio::make_strand(io))),
      pool_(pool),
      cluster_(cluster),
      node_id_(identity.node_id),
      secret_id_(identity.secret_id),
      registry_(registry),
      volumes_(volumes),
      merged_(std::move(merged)) {}

void RestoreReporter::report(uint64_t restore_index) {
    if (!busy_.exchange(true)) run_on(pool_, [this, restore_index] { send(restore_index); });
}

void RestoreReporter::refresh() {
    if (registry_.has_kept()) report(0);
}

void RestoreReporter::send(uint64_t restore_index) {
    const bool full = restore_index != 0;
    cluster::InventoryRequest request;
    request.set_secret_id(secret_id_);
    auto& inventory = *request.mutable_inventory();
    inventory.set_node_id(node_id_);
    inventory.set_restore_index(restore_index);
    if (full) {
        registry_.keep_all();
        for (auto& volume : volumes_.created()) *inventory.add_volumes() = std::move(volume);
    }
    const auto described =
        registry_.describe(full ? AllocRegistry::Scope::All : AllocRegistry::Scope::Kept, inventory);
    model::extract_inventory_jobs(request);
    std::string summary;
    for (const auto& held : inventory.allocs())
        summary += held.alloc().id() + (held.sticky_data() ? "+" : "-");
    const auto finish = [this, full, summary](const Status& status) {
        if (status) reported_ = summary;
        busy_ = false;
        if (status && full) merged_();
        if (!status)
            log::write(full ? log::Level::Warn : log::Level::Debug, "client",
                       "cannot report the node's inventory after a restore",
                       {{"error", status.error().message()}});
    };
    if (!described || (!full && reported_ == summary)) return finish(described);
    ports::call<cluster::WriteMeta>(
        cluster_, "Restores.Report", std::move(request),
        [way = way_back_, finish](Result<cluster::WriteMeta> result) {
            way->run([finish, status = result ? Status() : Status(result.error())] { finish(status); });
        });
}

}  // namespace drover::agent
