// SPDX-License-Identifier: Apache-2.0
#include "model/inventory_jobs.h"

#include <set>

#include "proto/cluster/restore.pb.h"

namespace drover::model {

void extract_inventory_jobs(cluster::InventoryRequest& request) {
    constexpr size_t kJobBytesMax = 16u << 20;
    std::set<std::tuple<std::string, std::string, uint64_t>> seen;
    size_t bytes = 0;
    for (auto& held : *request.mutable_inventory()->mutable_allocs()) {
        if (!held.alloc().has_job()) continue;
        auto job = std::move(*held.mutable_alloc()->mutable_job());
        held.mutable_alloc()->clear_job();
        if (!seen.emplace(job.namespace_(), job.id(), job.job_modify_index()).second) continue;
        const size_t size = job.ByteSizeLong();
        if (bytes + size > kJobBytesMax) continue;
        bytes += size;
        *request.add_jobs() = std::move(job);
    }
}

}  // namespace drover::model
