// SPDX-License-Identifier: Apache-2.0
// AllocRecord: an allocation as the state keeps it. A large state has millions, and nobody looks into most of
// them, so each stays serialized until somebody does (docs/decisions/0020). Pure.
#pragma once
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "proto/model/allocation.pb.h"

namespace drover::server {

// What is known of an allocation without parsing it. Code that goes through all allocations, or runs for each
// change of one, reads only this. The texts lie in the record's bytes.
struct AllocBrief {
    explicit AllocBrief(std::string_view bytes);
    bool terminal() const { return client_terminal || server_terminal; }

    std::string_view id, name, ns, job_id, node_id, eval_id, deployment_id, client_status;
    uint64_t create_index = 0, modify_index = 0, alloc_modify_index = 0;
    int64_t create_time = 0, modify_time = 0;
    std::optional<bool> healthy;
    bool client_terminal = false, server_terminal = false;  // as in model/status.h
    bool has_task_states = false;
    // Nothing comes of it any more. One that has failed may still be replaced, by what its tasks tell.
    bool over = false;
    bool readable = false;  // its bytes are fields to their end
};

// Some fields of an allocation, a bit for the number of each. They can be combined with |.
using AllocFields = uint64_t;
constexpr AllocFields alloc_fields(std::initializer_list<int> numbers) {
    AllocFields fields = 0;
    for (const int number : numbers) fields |= AllocFields{1} << number;
    return fields;
}
// Its large parts: why it runs where it does, what it was given there, and what its tasks did.
inline constexpr AllocFields kAllocMetrics = alloc_fields({model::Allocation::kMetricsFieldNumber});
inline constexpr AllocFields kAllocResources = alloc_fields(
    {model::Allocation::kResourcesFieldNumber, model::Allocation::kTaskResourcesFieldNumber,
     model::Allocation::kAllocatedResourcesFieldNumber, model::Allocation::kSharedResourcesFieldNumber});
inline constexpr AllocFields kAllocTasks =
    alloc_fields({model::Allocation::kServicesFieldNumber, model::Allocation::kTaskStatesFieldNumber,
                  model::Allocation::kNetworkStatusFieldNumber});

class PackedAlloc {
 public:
    explicit PackedAlloc(std::string bytes) : bytes_(std::move(bytes)) {}
    PackedAlloc(const PackedAlloc&) = delete;
    PackedAlloc& operator=(const PackedAlloc&) = delete;
    ~PackedAlloc() { delete parsed_.load(); }

    // What the scheduler and the duties work with: all but the metrics, and of one that is over none of the
    // large parts. Parsed at the first call, from any thread, and kept as long as the record.
    const model::Allocation& operator*() const;
    const model::Allocation* operator->() const { return &**this; }

    // These two parse at each call, and keep nothing. `rest` gets the fields that were left out, serialized.
    model::Allocation whole() const;
    model::Allocation without(AllocFields fields, std::string* rest = nullptr) const;

    // These parse nothing else, for code that runs at each change of an allocation.
    std::string bytes_without(AllocFields fields, std::string* rest = nullptr) const;
    std::string_view task_group() const;
    model::AllocDeploymentStatus deployment_status() const;

    const std::string& bytes() const { return bytes_; }

 private:
    const std::string bytes_;
    mutable std::atomic<const model::Allocation*> parsed_ = nullptr;
};

// An allocation without its job, and the version of the job that it belongs to. The wire's view embeds it.
struct AllocRecord {
    AllocRecord(std::string bytes, std::shared_ptr<const model::Job> of, bool is_handed_over)
        : alloc(std::move(bytes)), brief(alloc.bytes()), job(std::move(of)), handed_over(is_handed_over) {}

    const PackedAlloc alloc;
    const AllocBrief brief;
    std::shared_ptr<const model::Job> job;
    // Told to stop, and its successor was placed on the same node, where the client starts it only after this
    // one has ended: the resources are the successor's.
    bool handed_over;
};

// The bytes of an allocation with the `rest` of its fields, which are serialized already.
std::string packed_alloc(const model::Allocation& alloc, std::string_view rest = {});

}  // namespace drover::server
