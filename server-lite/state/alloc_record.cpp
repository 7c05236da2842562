// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/alloc_record.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include "model/alloc_status.h"

namespace drover::server {
namespace {

struct WireField {
    int number = 0;
    bool is_integer = false, is_text = false;  // a field of another kind than expected is an unknown one
    uint64_t integer = 0;
    std::string_view text;   // or a message
    std::string_view whole;  // with its tag
};

// Calls fn(field) for each field of a serialized message. False: the bytes end in something else.
template <class Fn>
bool each_wire_field(std::string_view bytes, const Fn& fn) {
    using Wire = google::protobuf::internal::WireFormatLite;
    google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(bytes.data()),
                                              static_cast<int>(bytes.size()));
    const auto position = [&] { return static_cast<size_t>(in.CurrentPosition()); };
    for (size_t at = 0; at < bytes.size(); at = position()) {
        const uint32_t tag = in.ReadTag();
        WireField field;
        field.number = Wire::GetTagFieldNumber(tag);
        if (field.number == 0) return false;
        field.is_integer = Wire::GetTagWireType(tag) == Wire::WIRETYPE_VARINT;
        field.is_text = Wire::GetTagWireType(tag) == Wire::WIRETYPE_LENGTH_DELIMITED;
        if (field.is_integer) {
            if (!in.ReadVarint64(&field.integer)) return false;
        } else if (field.is_text) {
            int size = 0;
            if (!in.ReadVarintSizeAsInt(&size) || !in.Skip(size)) return false;
            field.text = bytes.substr(position() - static_cast<size_t>(size), static_cast<size_t>(size));
        } else if (!Wire::SkipField(&in, tag)) {
            return false;
        }
        field.whole = bytes.substr(at, position() - at);
        fn(field);
    }
    return true;
}

unsigned part_of_field(int number) {
    using model::Allocation;
    switch (number) {
        case Allocation::kMetricsFieldNumber:
            return kAllocMetrics;
        case Allocation::kResourcesFieldNumber:
        case Allocation::kTaskResourcesFieldNumber:
        case Allocation::kAllocatedResourcesFieldNumber:
        case Allocation::kSharedResourcesFieldNumber:
            return kAllocResources;
        case Allocation::kServicesFieldNumber:
        case Allocation::kTaskStatesFieldNumber:
        case Allocation::kNetworkStatusFieldNumber:
            return kAllocTasks;
        default:
            return 0;
    }
}

}  // namespace

AllocBrief::AllocBrief(std::string_view bytes) {
    using model::Allocation;
    std::string_view desired_status, successor;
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
        text(Allocation::kNextAllocationFieldNumber, successor);
        integer(Allocation::kCreateIndexFieldNumber, create_index);
        integer(Allocation::kModifyIndexFieldNumber, modify_index);
        integer(Allocation::kAllocModifyIndexFieldNumber, alloc_modify_index);
        integer(Allocation::kCreateTimeFieldNumber, create_time);
        integer(Allocation::kModifyTimeFieldNumber, modify_time);
        has_task_states |= field.number == Allocation::kTaskStatesFieldNumber && field.is_text;
        if (field.number == Allocation::kDeploymentStatusFieldNumber)
            each_wire_field(field.text, [&](const WireField& inner) {
                if (inner.number == model::AllocDeploymentStatus::kHealthyFieldNumber && inner.is_integer)
                    healthy = inner.integer != 0;
            });
    });
    client_terminal = model::is_terminal_client_status(client_status);
    server_terminal = model::is_terminal_desired_status(desired_status);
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

model::Allocation PackedAlloc::without(unsigned parts, std::string* rest) const {
    std::string wanted;
    wanted.reserve(bytes_.size());
    if (rest) rest->reserve(bytes_.size());
    each_wire_field(bytes_, [&](const WireField& field) {
        if ((part_of_field(field.number) & parts) == 0)
            wanted.append(field.whole);
        else if (rest)
            rest->append(field.whole);
    });
    model::Allocation out;
    out.ParseFromString(wanted);
    return out;
}

// One message after another of its type is a message too: with the fields of both.
std::string packed_alloc(const model::Allocation& alloc, std::string_view rest) {
    const size_t size = alloc.ByteSizeLong();
    std::string bytes(size + rest.size(), '\0');
    alloc.SerializeWithCachedSizesToArray(reinterpret_cast<uint8_t*>(bytes.data()));
    rest.copy(bytes.data() + size, rest.size());
    return bytes;
}

}  // namespace drover::server
