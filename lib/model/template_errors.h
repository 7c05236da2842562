// SPDX-License-Identifier: Apache-2.0
// The task events with which a client reports that it keeps a template's last good file.
#pragma once
#include <map>
#include <string>

#include "proto/model/allocation.pb.h"

namespace drover::model {

// Keys of TaskEvent.details. The value is the template's destination.
inline constexpr const char* kTemplateFailing = "template_failing";
inline constexpr const char* kTemplateRecovered = "template_recovered";

// Returns the latest error of each template that has not recovered, by destination.
inline std::map<std::string, const TaskEvent*> failing_templates(const TaskState& task) {
    std::map<std::string, const TaskEvent*> failing;
    for (const auto& event : task.events())
        for (const auto& [key, destination] : event.details()) {
            if (key == kTemplateFailing) failing[destination] = &event;
            if (key == kTemplateRecovered) failing.erase(destination);
        }
    return failing;
}

}  // namespace drover::model
