// SPDX-License-Identifier: Apache-2.0
#include "model/isolation.h"

#include <fmt/format.h>

#include "base/isolation_rules.h"
#include "base/strings.h"
#include "model/image_tasks.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

Isolation isolation_in(const Node& node, const std::string& attribute) {
    const auto found = node.attributes().find(attribute);
    if (found == node.attributes().end()) return Isolation::Privileged;
    return parse_isolation(found->second).value_or(Isolation::Privileged);
}

// Collects the violations of one group or task. `place` names it.
class IsolationCheck {
 public:
    IsolationCheck(Isolation level, std::string place, std::vector<std::string>& out)
        : level_(level), place_(std::move(place)), out_(out) {}

    void check_group(const TaskGroup& group) {
        if (level_ < Isolation::Restricted) return;
        const std::string mode = group.networks().empty() ? "" : group.networks(0).mode();
        if (mode.empty())
            refuse("the host's network (no network.mode)",
                   "submit the job again to give it its own network namespace");
        else if (mode != "bridge" && mode != "none")
            refuse(fmt::format("network.mode = {:?}", mode), R"(use "bridge" or "none")");
        for (const auto& service : group.services()) check_service(service);
    }

    void check_task(const Task& task, bool has_mapped_user) {
        const auto& driver = task.driver();
        if (driver == "raw_exec") refuse(R"(driver = "raw_exec")", "use exec, or an image");
        if ((driver == "exec" || driver == "java") && !has_mapped_user) check_host_user(task.user());
        if (driver == "qemu" && !task.user().empty())
            refuse(fmt::format("user = {:?}", task.user()),
                   "remove it; the emulator runs as a dedicated user");
        if (task.has_csi_plugin_config()) refuse("csi_plugin", "let an operator run the plugin");
        if (task.resources().memory_max_mb() < 0) refuse("resources.memory_max = -1", "set a limit");
        for (const auto& mount : task.volume_mounts()) {
            const auto& mode = mount.propagation_mode();
            if (mode == "bidirectional" || (mode == "host-to-task" && level_ == Isolation::Restricted))
                refuse(fmt::format("volume_mount.propagation_mode = {:?}", mode), "remove it");
        }
        check_config(driver, "", task.config());
        if (level_ < Isolation::Restricted) return;
        for (const auto& service : task.services()) check_service(service);
    }

 private:
    void add(const std::string& refusal) {
        if (!refusal.empty()) out_.push_back(fmt::format("{}: {}", place_, refusal));
    }
    void refuse(std::string_view setting, std::string_view fix) {
        add(isolation_refusal(setting, level_, fix));
    }

    // Other names have different IDs on different nodes, so the driver checks them.
    void check_host_user(const std::string& user) {
        for (const auto& name : split(user, ':'))
            if (name == "root" || parse_uint(name).value_or(kFirstRegularId) < kFirstRegularId)
                return refuse(fmt::format("user = {:?}", user),
                              fmt::format("remove it, or use IDs from {}", kFirstRegularId));
    }

    // The agent runs checks from the host's network.
    void check_service(const Service& service) {
        const auto connects = [](const ServiceCheck& check) { return check.type() != "script"; };
        if (!service.address().empty() && std::ranges::any_of(service.checks(), connects))
            refuse(fmt::format("a check of service.address = {:?}", service.address()),
                   "remove the address, or use a script check");
    }

    void check_config(const std::string& driver, const std::string& key, const MapValue& block) {
        std::map<std::string_view, const Value*> sorted;
        for (const auto& [name, value] : block.fields()) sorted.emplace(name, &value);
        if ((key == "mount" || key == "mounts") && !sorted.contains("type"))
            add(refuse_option(level_, driver, key + ".type", "volume"));  // the default
        for (const auto& [name, value] : sorted)
            check_value(driver, key.empty() ? std::string(name) : fmt::format("{}.{}", key, name), *value);
    }

    void check_value(const std::string& driver, const std::string& key, const Value& value) {
        if (value.has_map_value()) return check_config(driver, key, value.map_value());
        for (const auto& item : value.list_value().values()) check_value(driver, key, item);
        std::string text = value.string_value();
        if (value.has_bool_value()) text = value.bool_value() ? "true" : "false";
        if (value.has_int_value()) text = std::to_string(value.int_value());
        const size_t variable = std::min(text.find("${"), text.find("%{"));
        // An absolute path stays one, whatever its variables hold.
        if (variable == std::string::npos || text.starts_with('/'))
            add(refuse_option(level_, driver, key, text));
    }

    const Isolation level_;
    const std::string place_;
    std::vector<std::string>& out_;
};

}  // namespace

std::string isolation_attribute(std::string_view driver) {
    return fmt::format("driver.{}.isolation", driver);
}

Isolation enforced_isolation(const Node& node) {
    return isolation_in(node, kNodeIsolation);
}

Isolation enforced_isolation(const Node& node, std::string_view driver) {
    return isolation_in(node, isolation_attribute(driver));
}

std::vector<std::string> mapped_users(const Namespace& ns, const TaskGroup& group) {
    const auto is_root = [](const std::string& id) { return id == "root" || parse_uint(id) == 0U; };
    std::vector<std::string> out;
    for (const auto& [token, user] : ns.runs().users())
        if (std::ranges::count(group.tasks(), user, &Task::user) > 0 && std::ranges::count(out, user) == 0 &&
            std::ranges::none_of(split(user, ':'), is_root))
            out.push_back(user);
    std::ranges::sort(out);
    return out;
}

std::vector<std::string> isolation_violations(const Job& job, const TaskGroup& group, Isolation level,
                                              const std::vector<std::string>& mapped_users) {
    std::vector<std::string> out;
    if (level == Isolation::Privileged) return out;
    if (runs_on_every_node(job.type()))
        out.push_back(isolation_refusal(fmt::format("type = {:?}", job.type()), level,
                                        "use a service or batch job with a count"));
    const auto place = fmt::format("group {:?}", group.name());
    IsolationCheck(level, place, out).check_group(group);
    for (const auto& task : group.tasks())
        IsolationCheck(level, fmt::format("{}, task {:?}", place, task.name()), out)
            .check_task(task, std::ranges::count(mapped_users, task.user()) > 0);
    return out;
}

}  // namespace drover::model
