// SPDX-License-Identifier: Apache-2.0
#include "agent/store/dump.h"

#include "agent/store/store.h"
#include "base/files.h"
#include "base/json.h"
#include "model/json/json.h"
#include "proto/client/state.pb.h"

namespace drover::agent {

Result<std::string> dump_client_state(const std::string& directory) {
    using nlohmann::json;
    auto path = join_path(directory, "client/state.db");
    if (!path_exists(path)) path = join_path(directory, "state.db");
    if (!path_exists(path))
        return make_error(Code::NotFound, "{}: no readable client/state.db; expected a client's data_dir",
                          directory);
    DROVER_TRY(const auto contents, Store::read(path));
    const auto encode = [](const google::protobuf::Message& message) {
        return try_parse_json(model::json::encode(message));
    };
    auto allocations = json::object();
    for (const auto& [id, stored] : contents.allocs) {
        auto tasks = json::object();
        for (const auto& [name, task] : stored.tasks) {
            const json local = {{"TaskID", task->task_id()},
                                {"Phase", client::TaskPhase_Name(task->phase())},
                                {"Driver", task->handle().driver()},
                                {"BootID", task->boot_id()}};
            tasks[name] = {{"LocalState", local}, {"RemoteState", encode(task->state())}};
        }
        allocations[id] = {{"Alloc", encode(stored.alloc->alloc())},
                           {"DeployStatus", encode(stored.alloc->deployment_status())},
                           {"Tasks", std::move(tasks)}};
    }
    return dump_json(json{{"Allocations", std::move(allocations)}}, {.indent = 2});
}

}  // namespace drover::agent
