// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/driver_configs.h"

#include "model/status.h"

namespace drover::server {

std::shared_ptr<const DriverConfigs::Schemas> DriverConfigs::schemas(const State& state) {
    const std::lock_guard lock(mutex_);
    if (schemas_ && index_ == state.table(TableId::Nodes)) return schemas_;
    auto found = std::make_shared<Schemas>();
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (node->status() == model::kNodeStatusDown) return;
        for (const auto& [name, driver] : node->drivers())
            if (driver.detected()) (*found)[name].insert(driver.task_config_schema());
    });
    index_ = state.table(TableId::Nodes);
    return schemas_ = std::move(found);
}

std::vector<std::string> DriverConfigs::validate(const State& state, const model::Job& job,
                                                 const Places& places) {
    std::vector<std::string> out;
    if (!options_.check_config) return out;
    const auto known = schemas(state);
    const ServerOptions::Places sorted(places.begin(), places.end());
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks()) {
            const auto driver_schemas = known->find(task.driver());
            if (driver_schemas == known->end() || driver_schemas->second.contains("")) continue;
            const auto prefix = fmt::format("{}/{}/", group.name(), task.name());
            ServerOptions::Places own;
            for (auto at = sorted.lower_bound(prefix); at != sorted.end() && at->first.starts_with(prefix);
                 ++at)
                own[at->first.substr(prefix.size())] = at->second;
            Status accepted;
            for (const auto& schema : driver_schemas->second)
                if ((accepted = options_.check_config(schema, task.config(), own))) break;
            if (!accepted)
                out.push_back(fmt::format("task {:?} of group {:?}: invalid config for driver {:?}:\n{}",
                                          task.name(), group.name(), task.driver(),
                                          accepted.error().message()));
        }
    return out;
}

}  // namespace drover::server
