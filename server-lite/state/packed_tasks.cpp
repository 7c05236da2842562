// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/packed_tasks.h"

#include "model/wire_fields.h"

namespace drover::server {
namespace {

// Protobuf encodes a map as a repeated message with these two fields.
constexpr int kMapEntryKey = 1, kMapEntryValue = 2;

// Returns true if any element of a repeated message field matches.
template <class Matches>
bool any_wire_element(std::string_view message, int number, const Matches& matches) {
    bool found = false;
    model::each_wire_field(message, [&](const model::WireField& field) {
        found = found || (field.number == number && field.is_text && matches(field.text));
    });
    return found;
}

template <class Matches>
bool any_packed_task(const AllocRecord& record, const Matches& matches) {
    return record.brief.has_task_states &&
           any_wire_element(
               record.alloc.bytes(), model::Allocation::kTaskStatesFieldNumber,
               [&](std::string_view entry) { return matches(model::wire_text(entry, kMapEntryValue)); });
}

}  // namespace

std::string_view PackedEvent::type() const {
    return model::wire_text(bytes_, model::TaskEvent::kTypeFieldNumber);
}

std::string_view PackedEvent::display_message() const {
    return model::wire_text(bytes_, model::TaskEvent::kDisplayMessageFieldNumber);
}

bool PackedEvent::has_detail(std::string_view key) const {
    return any_wire_element(bytes_, model::TaskEvent::kDetailsFieldNumber, [&](std::string_view entry) {
        return model::wire_text(entry, kMapEntryKey) == key;
    });
}

bool has_task_in_state(const AllocRecord& record, std::string_view state) {
    return any_packed_task(record, [&](std::string_view task) {
        return model::wire_text(task, model::TaskState::kStateFieldNumber) == state;
    });
}

bool has_task_event(const AllocRecord& record, const std::function<bool(const PackedEvent&)>& matches) {
    return any_packed_task(record, [&](std::string_view task) {
        return any_wire_element(task, model::TaskState::kEventsFieldNumber,
                                [&](std::string_view event) { return matches(PackedEvent(event)); });
    });
}

}  // namespace drover::server
