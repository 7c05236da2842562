// SPDX-License-Identifier: Apache-2.0
// The stored form of an allocation. A large state has millions, most of which are never read, so each stays
// serialized until it is needed (docs/decisions/0020). Pure.
#pragma once
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "proto/model/allocation.pb.h"

namespace drover::server {

// The allocation fields that are available without parsing. Code that scans all allocations or runs on every
// update should read only these. The string views point into the record's bytes.
struct AllocBrief {
    explicit AllocBrief(std::string_view bytes);
    bool terminal() const { return client_terminal || server_terminal; }

    std::string_view id, name, ns, job_id, node_id, eval_id, deployment_id, client_status;
    uint64_t create_index = 0, modify_index = 0, alloc_modify_index = 0;
    int64_t create_time = 0, modify_time = 0;
    std::optional<bool> healthy;
    std::optional<uint8_t> serving;                         // a model::Serving::State, if a report is stored
    bool client_terminal = false, server_terminal = false;  // as in model/status.h
    bool has_task_states = false;
    // True if the allocation is complete, or has ended and been replaced. While it is false, rescheduling may
    // still need the allocation's task states.
    bool over = false;
    bool readable = false;  // the bytes are a well-formed sequence of protobuf fields
    model::StopReason stop_reason = model::STOP_NONE;  // as model::stop_reason() returns it
    model::EndCause end_cause = model::END_NONE;  // as stored; model::end_cause() also reads older records
};

// A set of allocation fields, as a bit mask of their field numbers.
using AllocFields = uint64_t;
constexpr AllocFields alloc_fields(std::initializer_list<int> numbers) {
    AllocFields fields = 0;
    for (const int number : numbers) fields |= AllocFields{1} << number;
    return fields;
}
// The large parts of an allocation: placement metrics, resources and task state.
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

    // Returns the allocation without its placement metrics. If AllocBrief::over is true, its resources and
    // task states are omitted too. The result is parsed on first use and then cached. Thread-safe.
    const model::Allocation& operator*() const;
    const model::Allocation* operator->() const { return &**this; }

    // These two parse on every call. `rest` receives the omitted fields, serialized.
    model::Allocation whole() const;
    model::Allocation without(AllocFields fields, std::string* rest = nullptr) const;

    // These avoid a full parse, for code that runs on every allocation update.
    std::string bytes_without(AllocFields fields, std::string* rest = nullptr) const;
    std::string_view task_group() const;
    model::AllocDeploymentStatus deployment_status() const;

    const std::string& bytes() const { return bytes_; }

 private:
    const std::string bytes_;
    mutable std::atomic<const model::Allocation*> parsed_ = nullptr;
};

// Allocated resources, as accounting charges them.
struct UsageRate {
    int64_t milligpus = 0;
    int64_t millicores = 0;
};

// An allocation and a shared pointer to its job version. Only API responses embed the job in the allocation.
struct AllocRecord {
    AllocRecord(std::string bytes, std::shared_ptr<const model::Job> of, bool is_handed_over)
        : alloc(std::move(bytes)), brief(alloc.bytes()), job(std::move(of)), handed_over(is_handed_over) {}

    const PackedAlloc alloc;
    const AllocBrief brief;
    std::shared_ptr<const model::Job> job;
    // The allocation is stopping, and its resources already belong to its replacement on the same node. The
    // client starts the replacement only after this one has ended.
    bool handed_over;
    // What its account is being charged. Stored because it depends on the node, which can change or
    // disappear.
    UsageRate rate;
};

// Serializes `alloc`, and appends the already serialized fields in `rest`.
std::string packed_alloc(const model::Allocation& alloc, std::string_view rest = {});

}  // namespace drover::server
