// SPDX-License-Identifier: Apache-2.0
// `drover-driver-NAME check-tasks` reports whether tasks could start, and starts nothing. It reads a request
// on stdin and writes a response on stdout, in MessagePack. Only `drover migrate` of the same build runs it.
#pragma once
#include "drover/config.h"

namespace drover::drivers {

inline constexpr char kCheckTasksCommand[] = "check-tasks";

struct TaskCheckRequest {
    std::string plugin_config;  // as for Driver::set_config()
    std::string cgroup_parent;
    std::vector<std::string> tasks;  // serialized TaskConfig messages of the plugin protocol

    static sdk::Schema<TaskCheckRequest> schema() {
        return sdk::Schema<TaskCheckRequest>()
            .optional("plugin_config", &TaskCheckRequest::plugin_config)
            .optional("cgroup_parent", &TaskCheckRequest::cgroup_parent)
            .optional("tasks", &TaskCheckRequest::tasks);
    }
};

struct TaskCheckResponse {
    struct Verdict {
        int64_t code = 0;
        std::string error;  // empty if the task could start
    };
    std::vector<Verdict> tasks;  // in the request's order

    static sdk::Schema<TaskCheckResponse> schema() {
        return sdk::Schema<TaskCheckResponse>().blocks(
            "tasks", &TaskCheckResponse::tasks,
            sdk::Schema<Verdict>().optional("code", &Verdict::code).optional("error", &Verdict::error));
    }
};

}  // namespace drover::drivers
