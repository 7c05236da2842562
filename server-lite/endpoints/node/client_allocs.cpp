// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/node/client_allocs.h"

#include "model/wire_fields.h"
#include "server-lite/scheduler/reconcile/handover.h"

namespace drover::server {
namespace {

// Serializes the job. Each thread caches its last result, because after a plan many clients fetch the same
// job in quick succession.
const std::string& job_bytes(const JobPtr& job) {
    thread_local std::pair<JobPtr, std::string> last;
    if (last.first != job) last = {job, full_job(*job).SerializeAsString()};
    return last.second;
}

}  // namespace

std::string client_alloc(const State& state, const AllocRecord& record, std::string_view caller_node_id,
                         const PlacementProofs& proofs, int64_t now) {
    using model::Allocation;
    auto bytes = record.alloc.bytes_without(kAllocMetrics);  // clients do not use placement metrics
    if (!record.job) return bytes;
    model::add_wire_text(bytes, Allocation::kJobFieldNumber, job_bytes(record.job));
    if (record.brief.node_id != caller_node_id) return bytes;
    if (const auto proof = proofs.issue(state, record); !proof.empty())
        model::add_wire_text(bytes, Allocation::kPlacementProofFieldNumber, proof);
    const auto handover = handover_of(state, record, now);
    if (const auto text = handover.SerializeAsString(); !text.empty())
        model::add_wire_text(bytes, Allocation::kHandoverFieldNumber, text);
    // Older clients (feature level 1) read the previous allocation's disk from this field instead of from
    // `handover`.
    if (handover.predecessors_size() > 0 && handover.predecessors(0).has_disk())
        model::add_wire_text(bytes, Allocation::kPreviousDiskFieldNumber,
                             handover.predecessors(0).disk().SerializeAsString());
    return bytes;
}

void list_prefetches(const State& state, const std::string& node_id,
                     google::protobuf::RepeatedPtrField<model::Prefetch>& out) {
    size_t bytes = 0;
    for (const auto& request : state.prefetches.in(Prefetches::ByNode, node_id)) {
        auto& replacement = *(*out.Add() = *request).mutable_replacement();
        const auto job = state.job(replacement.namespace_(), replacement.job_id());
        if (request->status() == model::Prefetch::PENDING && bytes <= kClientAllocsBytes && job &&
            job->job_modify_index() == request->job_modify_index())
            bytes += (*replacement.mutable_job() = full_job(*job)).ByteSizeLong();
    }
    for (const auto& request : state.prefetches.in(Prefetches::ByPreviousNode, node_id))
        if (request->replacement().node_id() != node_id) *out.Add() = *request;
}

}  // namespace drover::server
