// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/driver_configs.h"

#include "base/strings.h"
#include "model/container_checks.h"
#include "model/status.h"
#include "server-lite/scheduler/hardware/device_match.h"

namespace drover::server {
namespace {

Status check_container(const model::TaskGroup& group, const model::Task& task,
                       const ServerOptions::Places& places) {
    std::vector<std::string> lines;
    for (const auto& [key, message] : model::container_config_errors(group, task)) {
        auto place = places.find(key);
        if (place == places.end()) place = places.find("");
        lines.push_back(place == places.end() ? message : fmt::format("{}: {}", place->second, message));
    }
    if (lines.empty()) return {};
    return Error(Code::InvalidArgument, join(lines, "\n"));
}

}  // namespace

std::shared_ptr<const DriverConfigs::Schemas> DriverConfigs::schemas(const State& state) {
    const std::lock_guard lock(mutex_);
    if (schemas_ && index_ == state.table(TableId::Nodes)) return schemas_;
    auto found = std::make_shared<Schemas>();
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (node->status() == model::kNodeStatusDown) return;
        for (const auto& [name, driver] : node->drivers())
            if (driver.detected()) found->drivers[name].insert(driver.task_config_schema());
        for (const auto& group : node->node_resources().devices()) {
            const auto [entry, is_new] = found->devices.try_emplace(device_key(group, group.config_schema()));
            if (!is_new) continue;
            entry->second.set_vendor(group.vendor());
            entry->second.set_type(group.type());
            entry->second.set_name(group.name());
            entry->second.set_config_schema(group.config_schema());
        }
    });
    index_ = state.table(TableId::Nodes);
    return schemas_ = std::move(found);
}

Status DriverConfigs::check_device(const Schemas& known, const model::RequestedDevice& request) const {
    Status refused;
    for (const auto& [key, group] : known.devices) {
        if (!device_named(request, group)) continue;
        if (!group.config_schema().empty()) {
            refused = options_.check_config(group.config_schema(), request.config(), {});
            if (refused) return {};
        } else if (!request.has_config()) {
            return {};
        } else if (refused) {
            refused = Error(Code::InvalidArgument, "its plugin takes no config; remove the block");
        }
    }
    return refused;
}

void DriverConfigs::check_devices(const Schemas& known, const model::TaskGroup& group,
                                  const model::Task& task, std::vector<std::string>& errors) const {
    const auto check = [&](const model::RequestedDevice& request) {
        if (const auto accepted = check_device(known, request); !accepted)
            errors.push_back(fmt::format("task {:?} of group {:?}: invalid config for device {:?}:\n{}",
                                         task.name(), group.name(), request.name(),
                                         accepted.error().message()));
    };
    for (const auto& request : task.resources().devices()) {
        check(request);
        std::ranges::for_each(request.otherwise(), check);
    }
}

Status DriverConfigs::check_schema(const Schemas& known, const model::Task& task,
                                   const ServerOptions::Places& places) const {
    const auto schemas = known.drivers.find(task.driver());
    if (schemas == known.drivers.end() || schemas->second.contains("")) return {};
    Status accepted;
    for (const auto& schema : schemas->second)
        if ((accepted = options_.check_config(schema, task.config(), places))) break;
    return accepted;
}

std::vector<std::string> DriverConfigs::validate(const State& state, const model::Job& job,
                                                 const Places& places) {
    std::vector<std::string> out;
    if (!options_.check_config) return out;
    const auto known = schemas(state);
    const ServerOptions::Places sorted(places.begin(), places.end());
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks()) {
            check_devices(*known, group, task, out);
            const auto prefix = fmt::format("{}/{}/", group.name(), task.name());
            ServerOptions::Places own;
            for (auto at = sorted.lower_bound(prefix); at != sorted.end() && at->first.starts_with(prefix);
                 ++at)
                own[at->first.substr(prefix.size())] = at->second;
            auto accepted = check_schema(*known, task, own);
            // A group without allocations is valid with a placeholder, such as an empty image.
            if (accepted && group.count() > 0) accepted = check_container(group, task, own);
            if (!accepted)
                out.push_back(fmt::format("task {:?} of group {:?}: invalid config for driver {:?}:\n{}",
                                          task.name(), group.name(), task.driver(),
                                          accepted.error().message()));
        }
    return out;
}

}  // namespace drover::server
