// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/alloc_record.h"

#include "model/endings.h"
#include "model/status.h"
#include "model/wire_fields.h"

namespace drover::server {
namespace {

using model::each_wire_field;
using model::WireField;

bool is_among(AllocFields fields, int number) {
    return number < std::numeric_limits<AllocFields>::digits && (fields >> number & 1) != 0;
}

}  // namespace

AllocBrief::AllocBrief(std::string_view bytes) {
    using model::Allocation;
    std::string_view desired_status, description, successor;
    readable = each_wire_field(bytes, [&](const WireField& field) {
        const auto text = [&](int number, std::string_view& to) {
            if (field.number == number && field.is_text) to = field.text;
        };
        const auto integer = [&]<class T>(int number, T& to) {
            if (field.number == number && field.is_integer) to = static_cast<T>(field.integer);
        };
        text(Allocation::kIdFieldNumber, id);
        text(Allocation::kNameFieldNumber, name);
        text(Allocation::kNamespaceFieldNumber, ns);
        text(Allocation::kJobIdFieldNumber, job_id);
        text(Allocation::kNodeIdFieldNumber, node_id);
        text(Allocation::kEvalIdFieldNumber, eval_id);
        text(Allocation::kDeploymentIdFieldNumber, deployment_id);
        text(Allocation::kClientStatusFieldNumber, client_status);
        text(Allocation::kDesiredStatusFieldNumber, desired_status);
        text(Allocation::kDesiredDescriptionFieldNumber, description);
        text(Allocation::kNextAllocationFieldNumber, successor);
        integer(Allocation::kStopReasonFieldNumber, stop_reason);
        integer(Allocation::kEndCauseFieldNumber, end_cause);
        integer(Allocation::kCreateIndexFieldNumber, create_index);
        integer(Allocation::kModifyIndexFieldNumber, modify_index);
        integer(Allocation::kAllocModifyIndexFieldNumber, alloc_modify_index);
        integer(Allocation::kCreateTimeFieldNumber, create_time);
        integer(Allocation::kModifyTimeFieldNumber, modify_time);
        has_task_states |= field.number == Allocation::kTaskStatesFieldNumber && field.is_text;
        if (field.number == Allocation::kServingFieldNumber) {
            serving = 0;
            each_wire_field(field.text, [&](const WireField& inner) {
                if (inner.number == model::Serving::kStateFieldNumber && inner.is_integer)
                    serving = static_cast<uint8_t>(inner.integer);
            });
        }
        if (field.number == Allocation::kDeploymentStatusFieldNumber)
            each_wire_field(field.text, [&](const WireField& inner) {
                if (inner.number == model::AllocDeploymentStatus::kHealthyFieldNumber && inner.is_integer)
                    healthy = inner.integer != 0;
            });
    });
    client_terminal = model::is_terminal_client_status(client_status);
    server_terminal = model::is_terminal_desired_status(desired_status);
    if (server_terminal && stop_reason == model::STOP_NONE)
        stop_reason = model::translate_stop_reason(desired_status, description);
    over = client_status == model::kAllocClientComplete || (client_terminal && !successor.empty());
}

const model::Allocation& PackedAlloc::operator*() const {
    const auto* known = parsed_.load(std::memory_order_acquire);
    if (known) return *known;
    auto mine = std::make_unique<const model::Allocation>(
        without(AllocBrief(bytes_).over ? kAllocMetrics | kAllocResources | kAllocTasks : kAllocMetrics));
    return parsed_.compare_exchange_strong(known, mine.get()) ? *mine.release() : *known;
}

model::Allocation PackedAlloc::whole() const {
    model::Allocation out;
    out.ParseFromString(bytes_);
    return out;
}

model::Allocation PackedAlloc::without(AllocFields fields, std::string* rest) const {
    model::Allocation out;
    out.ParseFromString(bytes_without(fields, rest));
    return out;
}

std::string PackedAlloc::bytes_without(AllocFields fields, std::string* rest) const {
    std::string wanted;
    wanted.reserve(bytes_.size());
    if (rest) rest->reserve(bytes_.size());
    size_t taken = 0;  // bytes before this offset have been copied
    each_wire_field(bytes_, [&](const WireField& field) {
        if (!is_among(fields, field.number)) return;
        const auto at = static_cast<size_t>(field.whole.data() - bytes_.data());
        wanted.append(bytes_, taken, at - taken);
        if (rest) rest->append(field.whole);
        taken = at + field.whole.size();
    });
    wanted.append(bytes_, taken);
    return wanted;
}

std::string_view PackedAlloc::task_group() const {
    return model::wire_text(bytes_, model::Allocation::kTaskGroupFieldNumber);
}

model::AllocDeploymentStatus PackedAlloc::deployment_status() const {
    const auto bytes = model::wire_text(bytes_, model::Allocation::kDeploymentStatusFieldNumber);
    model::AllocDeploymentStatus status;
    status.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
    return status;
}

// Appending `rest` works because two concatenated protobuf messages parse as one with the fields of both.
std::string packed_alloc(const model::Allocation& alloc, std::string_view rest) {
    const size_t size = alloc.ByteSizeLong();
    std::string bytes(size + rest.size(), '\0');
    alloc.SerializeWithCachedSizesToArray(reinterpret_cast<uint8_t*>(bytes.data()));
    rest.copy(bytes.data() + size, rest.size());
    return bytes;
}

}  // namespace drover::server
