// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/client_allocs.h"

#include "model/status.h"
#include "model/volumes.h"
#include "model/wire_fields.h"

namespace drover::server {
namespace {

// The clients of one plan ask one after the other, so each thread remembers the last job.
const std::string& job_bytes(const JobPtr& job) {
    thread_local std::pair<JobPtr, std::string> last;
    if (last.first != job) last = {job, full_job(*job).SerializeAsString()};
    return last.second;
}

// Where the disk of the one before it is, if that is to move to another node and can be had.
std::optional<model::DiskSource> previous_disk(const State& state, const AllocRecord& record) {
    const auto* group = model::find_group(*record.job, record.alloc.task_group());
    const auto previous = group && group->ephemeral_disk().migrate()
                              ? state.alloc(record.alloc->previous_allocation())
                              : nullptr;
    if (!previous || previous->brief.node_id == record.brief.node_id) return std::nullopt;
    const auto node = state.node(previous->brief.node_id);
    if (is_cut_off(node.get()) || !previous->brief.terminal()) return std::nullopt;
    model::DiskSource source;
    source.set_http_address(node->http_addr());
    source.set_tls(node->tls_enabled());
    source.set_token(model::disk_token(node->secret_id(), previous->alloc->id()));
    return source;
}

}  // namespace

std::string client_alloc(const State& state, const AllocRecord& record, std::string_view asker) {
    using model::Allocation;
    auto bytes = record.alloc.bytes_without(kAllocMetrics);  // of no use to a client
    if (!record.job) return bytes;
    model::add_wire_text(bytes, Allocation::kJobFieldNumber, job_bytes(record.job));
    if (const auto disk = record.brief.node_id == asker ? previous_disk(state, record) : std::nullopt)
        model::add_wire_text(bytes, Allocation::kPreviousDiskFieldNumber, disk->SerializeAsString());
    return bytes;
}

}  // namespace drover::server
