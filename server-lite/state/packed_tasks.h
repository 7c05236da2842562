// SPDX-License-Identifier: Apache-2.0
// Reads fields of a stored allocation's task states without parsing it. Code that scans all allocations uses
// this to select the few that are worth parsing. Pure.
#pragma once
#include <functional>
#include <string_view>

#include "server-lite/state/alloc_record.h"

namespace drover::server {

// A view of a serialized model::TaskEvent.
class PackedEvent {
 public:
    explicit PackedEvent(std::string_view bytes) : bytes_(bytes) {}

    std::string_view type() const;
    std::string_view display_message() const;
    bool has_detail(std::string_view key) const;

 private:
    std::string_view bytes_;
};

bool has_task_in_state(const AllocRecord& record, std::string_view state);
bool has_task_event(const AllocRecord& record, const std::function<bool(const PackedEvent&)>& matches);

}  // namespace drover::server
