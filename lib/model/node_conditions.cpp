// SPDX-License-Identifier: Apache-2.0
#include "model/node_conditions.h"

#include <algorithm>
#include <array>

#include "base/strings.h"
#include "model/device_model.h"
#include "model/isolation.h"
#include "model/node_faults.h"
#include "model/volumes.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

struct ConditionForm {
    ConditionKind kind;
    ConditionRule rule;
    // The name of the attribute that reports it, followed by its subject. Empty if no attribute does.
    std::string_view attribute;
    const char* sentence;  // {0} is the subject, and {1} the reason
};

// The attributes that do not begin with "unique.condition." are those of released clients.
constexpr std::array<ConditionForm, 15> kConditionForms = {{
    {ConditionKind::StateUnwritable,
     {"state-unwritable", Withheld::Everything, true, "node cannot write its state",
      "cannot write its state"},
     "unique.condition.state-unwritable",
     "The node cannot write its state, and takes no new work: {1}. To find the disk's fault, run on it: "
     "dmesg"},
    {ConditionKind::CheckFailing,
     {"node-check-failing", Withheld::Everything, true, "node check failing", "fails its check"},
     kNodeCheckFailure,
     "The node takes no new work: {1}"},
    {ConditionKind::DiskPressure,
     {"disk-pressure", Withheld::Everything, false, nullptr, "has a nearly full disk"},
     kDiskPressure,
     "The disk is nearly full, so the node takes no new work"},
    {ConditionKind::NoAddress,
     {"no-address", Withheld::Ports, true, "node has no address", "has no address for ports"},
     "unique.condition.no-address",
     "The node takes no new work with ports: {1}"},
    {ConditionKind::AddressGone,
     {"address-gone", Withheld::Nothing, true, nullptr, "has lost an address"},
     "unique.condition.address-gone.",
     "Allocations have ports at {0}, which the node no longer has. {1}"},
    {ConditionKind::BridgeFailing,
     {"bridge-failing", Withheld::BridgeNetworks, true, "node's bridge failing", "cannot set up its bridge"},
     "unique.condition.bridge-failing.",
     "The node takes no new work in bridge mode: {1}"},
    {ConditionKind::UserLookupFailing,
     {"user-lookup-failing", Withheld::User, true, "user lookup failing", "cannot look up a user"},
     "unique.condition.user-lookup-failing.",
     "The node takes no new work of user {0}: {1}. Check its name service, such as SSSD"},
    {ConditionKind::VolumeUnavailable,
     {"volume-unavailable", Withheld::Volume, true, nullptr, "has an unavailable host volume"},
     kVolumeFaultPrefix,
     "Host volume {0:?}: {1}"},
    {ConditionKind::VolumeReplaced,
     {"volume-replaced", Withheld::Nothing, false, nullptr, "has a host volume on a new file system"},
     "unique.condition.volume-replaced.",
     "Host volume {0:?}: {1}"},
    {ConditionKind::DriverMissing,
     {"driver-missing", Withheld::Driver, true, nullptr, "has lost a driver"},
     "unique.condition.driver-missing.",
     "Driver {0} is no longer detected: {1}"},
    {ConditionKind::DriverUnhealthy,
     {"driver-unhealthy", Withheld::Driver, false, nullptr, "has an unhealthy driver"},
     "",
     "Driver {0} takes no new tasks: {1}"},
    {ConditionKind::DeviceUnhealthy,
     {"device-unhealthy", Withheld::Devices, true, nullptr, "has an unhealthy or released device"},
     "",
     "{1} ({0})"},
    {ConditionKind::CdiMissing,
     {"cdi-missing", Withheld::Devices, false, nullptr, "has GPUs that images cannot use"},
     "",
     "Images cannot use these GPUs of {0}, which its CDI specification lacks: {1}. Generate it again"},
    {ConditionKind::GpusReleased,
     {"gpus-released", Withheld::Devices, false, nullptr, "has an unhealthy or released device"},
     "",
     "The GPUs are {1}"},
    {ConditionKind::AdapterDown,
     {"device-unhealthy", Withheld::Nothing, true, nullptr, "has an RDMA port that is down"},
     kRdmaAdapterPrefix,
     "The port of RDMA adapter {0} has gone down. Run on the node: ibstat"},
}};

const ConditionForm& form_of(ConditionKind kind) {
    return kConditionForms.at(static_cast<size_t>(kind));
}

// Returns the form of the condition that the attribute reports, or null.
const ConditionForm* find_form(std::string_view name, std::string_view value) {
    if (!name.starts_with("unique.") && name != kDiskPressure) return nullptr;
    for (const auto& form : kConditionForms) {
        const bool has_subject = form.attribute.ends_with('.');
        if (form.attribute.empty() ||
            (has_subject ? !name.starts_with(form.attribute) : name != form.attribute))
            continue;
        return form.kind != ConditionKind::AdapterDown || value == "down" ? &form : nullptr;
    }
    return nullptr;
}

bool shares_parents_fault(const NodeResources& resources, const NodeDeviceResource& group,
                          const NodeDevice& part) {
    const auto* parents = parent_group(resources, group);
    return parents && std::ranges::any_of(parents->instances(), [&](const NodeDevice& one) {
               return one.id() == part.parent() && !one.healthy();
           });
}

void add_device_conditions(const NodeResources& resources, NodeConditions& out) {
    std::string released;
    for (const auto& group : resources.devices()) {
        if (const auto ids = group.attributes().find(kCdiMissingIds); ids != group.attributes().end())
            out.push_back({ConditionKind::CdiMissing, group_name(group), ids->second.string()});
        for (const auto& device : group.instances()) {
            const auto& reason = device.health_description();
            if (reason.ends_with(kInMaintenance))
                released = reason;
            else if (!device.healthy() && !shares_parents_fault(resources, group, device))
                out.push_back({ConditionKind::DeviceUnhealthy, group.name() + " " + device.id(),
                               reason.empty() ? "Unhealthy" : reason});
        }
    }
    if (!released.empty()) out.push_back({ConditionKind::GpusReleased, "", released});
}

template <class NodeOrStub>
NodeConditions list_conditions(const NodeOrStub& node) {
    NodeConditions out;
    for (const auto& [name, value] : node.attributes())
        if (const auto* form = find_form(name, value))
            out.push_back({form->kind, name.substr(form->attribute.size()), value});
    for (const auto& [name, driver] : node.drivers())
        if (driver.detected() && !driver.healthy())
            out.push_back({ConditionKind::DriverUnhealthy, name, driver.health_description()});
    add_device_conditions(node.node_resources(), out);
    std::ranges::sort(out, {}, [](const NodeCondition& one) { return std::tie(one.kind, one.subject); });
    // A node has one bridge, whose trial and repair can both fail.
    const auto repeats = std::ranges::unique(out, [](const NodeCondition& one, const NodeCondition& next) {
        return one.kind == ConditionKind::BridgeFailing && next.kind == one.kind;
    });
    out.erase(repeats.begin(), repeats.end());
    return out;
}

}  // namespace

const ConditionRule& rule_of(ConditionKind kind) {
    return form_of(kind).rule;
}

const ConditionRule* rule_with_label(std::string_view label) {
    for (const auto& form : kConditionForms)
        if (form.rule.label && label == form.rule.label) return &form.rule;
    return nullptr;
}

NodeConditions conditions_of(const Node& node) {
    return list_conditions(node);
}

NodeConditions conditions_of(const NodeListStub& node) {
    return list_conditions(node);
}

const char* closing_condition(const Node& node) {
    for (const auto& form : kConditionForms)
        if (form.rule.withheld == Withheld::Everything && form.rule.label &&
            node.attributes().contains(std::string(form.attribute)))
            return form.rule.label;
    return nullptr;
}

bool is_condition_attribute(std::string_view name, std::string_view value) {
    return find_form(name, value) != nullptr;
}

std::string describe(const NodeCondition& condition) {
    auto text =
        fmt::format(fmt::runtime(form_of(condition.kind).sentence), condition.subject, condition.reason);
    if (text.ends_with(": ")) text.resize(text.size() - 2);
    return text;
}

bool may_withhold(const TaskGroup& group, const NodeCondition& condition) {
    const auto has_default_port = [](const NetworkResource& network) {
        const auto is_default = [](const Port& port) {
            return port.host_network().empty() || port.host_network() == "default";
        };
        return std::ranges::any_of(network.reserved_ports(), is_default) ||
               std::ranges::any_of(network.dynamic_ports(), is_default);
    };
    switch (condition.rule().withheld) {
        case Withheld::Everything:
            return true;
        case Withheld::Ports:
            return std::ranges::any_of(group.networks(), has_default_port) ||
                   std::ranges::any_of(group.tasks(), [&](const Task& task) {
                       return std::ranges::any_of(task.resources().networks(), has_default_port);
                   });
        case Withheld::BridgeNetworks:
            return std::ranges::count(group.networks(), "bridge", &NetworkResource::mode) > 0;
        case Withheld::User:
            return std::ranges::count(group.tasks(), condition.subject, &Task::user) > 0;
        case Withheld::Volume:
            return !group.volumes().empty();
        case Withheld::Driver:
            return std::ranges::count(group.tasks(), condition.subject, &Task::driver) > 0;
        case Withheld::Devices:
            return std::ranges::any_of(group.tasks(),
                                       [](const Task& task) { return task.resources().devices_size() > 0; });
        default:
            return false;
    }
}

const NodeCondition* find_withholding(const NodeConditions& conditions, const TaskGroup& group) {
    const auto found = std::ranges::find_if(conditions, [&](const NodeCondition& condition) {
        return condition.rule().label && may_withhold(group, condition);
    });
    return found == conditions.end() ? nullptr : &*found;
}

void add_condition(Node& node, const NodeCondition& condition) {
    const auto name = fmt::format("{}{}", form_of(condition.kind).attribute, condition.subject);
    (*node.mutable_attributes())[name] = condition.reason;
}

void remove_conditions(Node& node, ConditionKind kind) {
    auto& attributes = *node.mutable_attributes();
    for (auto next = attributes.begin(); next != attributes.end();)
        next =
            find_form(next->first, next->second) == &form_of(kind) ? attributes.erase(next) : std::next(next);
}

Node without_conditions(Node node) {
    for (const auto& condition : conditions_of(node)) {
        if (condition.kind == ConditionKind::DriverMissing)
            (*node.mutable_drivers())[condition.subject].set_detected(true);
        if (condition.kind == ConditionKind::NoAddress)  // any address will do
            (*node.mutable_attributes())["unique.network.ip-address"] = "127.0.0.1";
    }
    for (auto& [name, driver] : *node.mutable_drivers()) driver.set_healthy(driver.detected());
    for (auto& group : *node.mutable_node_resources()->mutable_devices()) {
        group.mutable_attributes()->erase(kCdiMissingIds);
        for (auto& device : *group.mutable_instances()) {
            device.set_healthy(true);
            device.clear_health_description();
        }
    }
    for (const auto& form : kConditionForms) remove_conditions(node, form.kind);
    return node;
}

std::set<std::string> port_addresses(const Allocation& alloc) {
    std::set<std::string> addresses;
    for (const auto& port : alloc.allocated_resources().shared().ports()) addresses.insert(port.host_ip());
    for (const auto& [name, task] : alloc.allocated_resources().tasks())
        for (const auto& network : task.networks())
            if (network.reserved_ports_size() + network.dynamic_ports_size() > 0)
                addresses.insert(network.ip());
    addresses.erase("");
    return addresses;
}

}  // namespace drover::model
