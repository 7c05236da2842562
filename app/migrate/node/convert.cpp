// SPDX-License-Identifier: Apache-2.0
#include "migrate/node/convert.h"

#include "agent/task/adopted.h"
#include "agent/task/events.h"
#include "base/strings.h"
#include "model/status.h"

namespace drover::migrate {
namespace {

Error in_transition(std::string_view what) {
    return make_error(Code::FailedPrecondition, "it is {}; let Nomad finish that", what);
}

// Returns the last event that started or ended the task, or was about to.
const model::TaskEvent& last_transition(const model::TaskState& state) {
    for (auto event = state.events().rbegin(); event != state.events().rend(); ++event)
        for (const char* type : {"Started", "Killing", "Restart Signaled", "Terminated", "Restarting"})
            if (event->type() == type) return *event;
    return model::TaskEvent::default_instance();
}

void convert_devices(const Record& config, client::ReservedDevices& out) {
    for (const auto& [name, value] : string_map(member(config, "DeviceEnv")))
        (*out.mutable_env())[valid_utf8(name)] = valid_utf8(value);
    for (const auto& device : member(config, "Devices")) {
        auto& node = *out.add_nodes();
        node.set_task_path(valid_utf8(string_member(device, "TaskPath")));
        node.set_host_path(valid_utf8(string_member(device, "HostPath")));
        node.set_cgroup_permissions(valid_utf8(string_member(device, "Permissions")));
    }
    for (const auto& mount : member(config, "Mounts")) {
        if (!string_member(mount, "RequestName").empty()) continue;  // a volume
        auto& to = *out.add_mounts();
        to.set_task_path(valid_utf8(string_member(mount, "TaskPath")));
        to.set_host_path(valid_utf8(string_member(mount, "HostPath")));
        to.set_read_only(bool_member(mount, "Readonly"));
    }
}

// Records the work that the task's next start must not repeat.
void convert_hooks(const model::Task& task, const NomadTask& from, client::TaskRecord& out) {
    if (bool_member(member(member(from.local, "Hooks"), "artifacts"), "PrestartDone")) {
        std::vector<std::string> placed;
        for (int i = 0; i < task.artifacts_size(); ++i) {
            // Files in secrets/ do not survive a reboot.
            auto path = replace_all(task.artifacts(i).relative_dest(), "${NOMAD_SECRETS_DIR}", "secrets");
            path.erase(0, path.find_first_not_of("./"));
            if (!(path + "/").starts_with("secrets/")) placed.push_back(std::to_string(i));
        }
        (*out.mutable_hooks())["artifacts"] = join(placed, ",");
    }
    // Nomad's servers have written a gateway's config entry.
    if (task.kind().starts_with("connect-")) (*out.mutable_hooks())["connect"] = "entry";
    constexpr std::string_view kDynamicUser = "nomad-";
    if (const auto& user = string_member(from.config(), "User"); user.starts_with(kDynamicUser))
        out.set_dynamic_user(static_cast<uint32_t>(parse_uint(user.substr(kDynamicUser.size())).value_or(0)));
}

Status convert_running(const NomadAlloc& alloc, const model::Task& task, client::TaskRecord& out) {
    const auto& from = alloc.tasks.at(task.name());
    if (const auto& last = last_transition(from.state).type(); !last.empty() && last != "Started")
        return in_transition("stopping or restarting");
    const auto id = valid_utf8(string_member(from.config(), "ID"));
    if (!id.starts_with(fmt::format("{}/{}/", alloc.alloc.id(), task.name())))
        return Error(Code::DataLoss, "it is running, but Nomad has no driver handle for it");
    out.set_phase(client::RUNNING);
    out.set_task_id(id);
    (*out.mutable_hooks())[agent::kAdoptedTaskId] = id;
    const auto& handle = member(from.local, "TaskHandle");
    out.mutable_handle()->set_driver(task.driver());
    out.mutable_handle()->set_version(static_cast<int32_t>(int_member(handle, "Version")));
    out.mutable_handle()->set_driver_state(string_member(handle, "DriverState"));
    const auto& network = member(from.local, "DriverNetwork");
    out.mutable_network()->set_addr(valid_utf8(string_member(network, "IP")));
    out.mutable_network()->set_auto_advertise(bool_member(network, "AutoAdvertise"));
    for (const auto& [label, port] : member(network, "PortMap").items())
        if (port.is_number_integer())
            (*out.mutable_network()->mutable_port_map())[valid_utf8(label)] = port.get<int32_t>();
    if (!task.resources().devices().empty()) convert_devices(from.config(), *out.mutable_devices());
    return {};
}

Status convert_task(const NodeContext& node, const NomadAlloc& alloc, const model::Task& task,
                    client::TaskRecord& out) {
    const auto& from = alloc.tasks.at(task.name());
    out.set_format(1);
    out.set_boot_id(node.boot_id);
    *out.mutable_state() = from.state;
    out.set_window_start_ns(node.now_ns);  // Nomad does not store the restart policy's count
    convert_hooks(task, from, out);
    if (alloc.ended() || from.state.state() == model::kTaskStateDead) {
        out.set_phase(client::DEAD);
        out.mutable_state()->set_state(std::string(model::kTaskStateDead));
        return {};
    }
    if (model::terminal(alloc.alloc)) return in_transition("stopping");
    if (from.running()) return convert_running(alloc, task, out);

    // Nomad records a start only afterwards, so a pending task is safe only if its start was not yet due.
    out.mutable_state()->set_state(std::string(model::kTaskStatePending));
    const auto& last = last_transition(from.state);
    if (from.config().is_null() && member(from.local, "Hooks").empty()) {
        out.set_phase(client::WAITING);
        if (from.state.events().empty())  // Nomad stores a task's first event only with its second
            agent::events::append(*out.mutable_state(), agent::events::received(alloc.alloc.create_time()));
        return {};
    }
    int64_t due = 0;
    if (last.type() != "Restarting" || __builtin_add_overflow(last.time(), last.start_delay(), &due) ||
        due <= node.now_ns)
        return in_transition("starting");
    out.set_phase(client::DELAY);
    out.set_resume_at_ns(due);
    return {};
}

}  // namespace

Result<ConvertedAlloc> convert_alloc(const NodeContext& node, const NomadAlloc& from) {
    ConvertedAlloc out;
    out.alloc = from.alloc;
    // Makes the agent take the servers' version, even if the snapshot is older than this one.
    out.alloc.clear_alloc_modify_index();
    out.record.set_boot_id(node.boot_id);
    if (from.deployment_status) *out.record.mutable_deployment_status() = *from.deployment_status;
    bool begun = false;
    for (const auto& task : from.group().tasks()) {
        auto& record = out.tasks[task.name()];
        const auto place = fmt::format("task {:?}", task.name());
        DROVER_CHECK(convert_task(node, from, task, record).context(place));
        DROVER_CHECK(convert_processes(node, from, task, record).context(place));
        begun = begun || record.phase() != client::WAITING;
        const int64_t started = record.state().started_at(), first = out.record.first_started_at_ns();
        if (started > 0 && (first == 0 || started < first)) out.record.set_first_started_at_ns(started);
    }
    if (from.ended()) return out;
    if (!begun) return in_transition("starting");
    DROVER_CHECK(convert_network(from, out));
    DROVER_CHECK(convert_volumes(node, from, out));
    DROVER_CHECK(convert_credentials(node, from, out));
    return out;
}

}  // namespace drover::migrate
