// SPDX-License-Identifier: Apache-2.0
// See the header.
#include "agent/devices/device_manager.h"

#include <future>
#include <map>
#include <set>
#include <thread>
#include <tuple>

#include "agent/devices/device_assignments.h"
#include "agent/devices/device_claims.h"
#include "agent/host/config_schema.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/pci_address.h"
#include "base/strings.h"
#include "model/node_faults.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

constexpr std::string_view kLog = "client.device_mgr";
constexpr auto kPoll = std::chrono::milliseconds(20);
constexpr int64_t kAnswerSlackNs = 60 * kSecond;  // the call's own deadline is shorter

model::Attribute to_model(const sdk::Attribute& in) {
    model::Attribute out;
    if (const auto* flag = std::get_if<bool>(&in.value)) out.set_bool_(*flag);
    if (const auto* whole = std::get_if<int64_t>(&in.value)) out.set_int_(*whole);
    if (const auto* real = std::get_if<double>(&in.value)) out.set_float_(*real);
    if (const auto* text = std::get_if<std::string>(&in.value)) out.set_string(*text);
    out.set_unit(in.unit);
    return out;
}

void locate(const sdk::Device& device, const model::NodeTopology& topology, model::NodeDevice& out) {
    if (!device.link_group.empty()) out.mutable_locality()->set_link_group(device.link_group);
    for (const auto& [peer, count] : device.links) (*out.mutable_locality()->mutable_links())[peer] = count;
    if (device.pci_bus_id.empty()) return;
    auto& locality = *out.mutable_locality();
    locality.set_pci_bus_id(device.pci_bus_id);
    const auto address = pci_address(device.pci_bus_id);
    for (const auto& known : topology.pci()) {
        if (known.bus_id() != address) continue;
        if (known.has_numa_node()) locality.set_numa_node(known.numa_node());
        locality.set_pci_switch(known.pci_switch());
    }
}

// The SDK and the agent name a task's cgroup after it. In another cgroup, such as Docker's, the process or
// one of its ancestors still has the task's variables.
bool is_process_of(std::string pid, const std::string& alloc_id, const std::string& task) {
    constexpr int kAncestorsMax = 16;
    if (!parse_uint(pid)) return false;
    const auto read = [&pid](const char* file) {
        return read_file(fmt::format("/proc/{}/{}", pid, file), 4 << 20).value_or("");
    };
    const auto cgroups = read("cgroup");
    for (const auto& name :
         {fmt::format("/{:.8}%2F{}%2F", alloc_id, task), fmt::format("/{}.{}.scope", alloc_id, task)})
        if (cgroups.find(name) != std::string::npos) return true;
    for (int depth = 0; depth < kAncestorsMax && read("cgroup") == cgroups; ++depth) {
        const auto variables = split(read("environ"), '\0');
        if (std::ranges::count(variables, "NOMAD_ALLOC_ID=" + alloc_id) > 0)
            return std::ranges::count(variables, "NOMAD_TASK_NAME=" + task) > 0;
        const auto stat = read("stat");  // "PID (NAME) STATE PARENT ..."
        const auto fields = split(trim(stat.substr(stat.rfind(')') + 1)), ' ');
        if (fields.size() < 2) break;
        pid = fields[1];
    }
    return false;
}

void keep_own_use(model::DeviceStats& stats, const model::AllocatedDeviceResource& given,
                  const std::string& alloc_id, const std::string& task) {
    auto& nested = *stats.mutable_stats()->mutable_nested();
    const auto processes = nested.find(sdk::kProcessStats);
    if (processes == nested.end()) return;
    int64_t used = 0;
    for (const auto& [pid, value] : processes->second.attributes())
        if (is_process_of(pid, alloc_id, task)) used += value.int_numerator_val();
    nested.erase(processes);  // the others are not this task's business
    if (given.share() == 0) return;
    auto& summary = *stats.mutable_summary();
    summary.set_int_numerator_val(used);
    if (given.memory_mb() > 0 && summary.unit() == "MiB") summary.set_int_denominator_val(given.memory_mb());
    summary.set_desc("Usage of this task's share");
    if (summary.unit() != "MiB") return;
    stats.mutable_usage()->set_memory_mb(used);
    if (given.memory_mb() > 0) stats.mutable_usage()->set_total_memory_mb(given.memory_mb());
}

void describe_group(const sdk::DeviceGroup& in, model::NodeDeviceResource& out) {
    out.set_device_class(device_class_name(in));
    out.set_last_resort(in.last_resort);
    if (in.valid_sets.connected) out.mutable_valid_sets()->set_connected(true);
    for (const auto& set : in.valid_sets.listed)
        out.mutable_valid_sets()->add_listed()->mutable_values()->Assign(set.begin(), set.end());
    // Lets a job exclude parts, whatever the plugin.
    if (std::ranges::any_of(in.devices, [](const sdk::Device& device) { return !device.parent.empty(); }) &&
        !in.attributes.contains("kind"))
        (*out.mutable_attributes())["kind"].set_string("partition");
    if (!in.config_schema) return;
    if (const auto schema = ConfigSchema::compile(*in.config_schema))
        out.set_config_schema(schema->serialized());
    else
        log::warn(kLog, "a device group has an invalid config schema",
                  {{"group", model::group_name(out)}, {"error", schema.error().message()}});
}

model::NodeDeviceResource to_model(const sdk::DeviceGroup& in, const model::NodeTopology& topology) {
    model::NodeDeviceResource out;
    out.set_vendor(in.vendor);
    out.set_type(in.type);
    out.set_name(in.name);
    for (const auto& [key, value] : in.attributes) (*out.mutable_attributes())[key] = to_model(value);
    for (const auto& device : in.devices) {
        auto& instance = *out.add_instances();
        instance.set_id(device.id);
        instance.set_healthy(device.healthy);
        instance.set_health_description(device.health_description);
        instance.set_parent(device.parent);
        if (device.state != sdk::DeviceState::Ready)
            instance.set_state(std::string(
                device.state == sdk::DeviceState::Absent ? model::kDeviceAbsent : model::kDeviceResetting));
        locate(device, topology, instance);
    }
    describe_group(in, out);
    if (in.sharing.replicas > 1 || in.sharing.memory_mb > 0) {
        out.mutable_sharing()->set_replicas(in.sharing.replicas);
        out.mutable_sharing()->set_memory_mb(in.sharing.memory_mb);
        out.mutable_sharing()->set_enforced(in.sharing.enforced);
        out.mutable_sharing()->set_between_namespaces(in.sharing.between_namespaces);
    }
    return out;
}

model::StatValue to_model(const sdk::StatValue& in) {
    model::StatValue out;
    if (const auto* flag = std::get_if<bool>(&in.value)) out.set_bool_val(*flag);
    if (const auto* text = std::get_if<std::string>(&in.value)) out.set_string_val(*text);
    if (const auto* whole = std::get_if<int64_t>(&in.value)) {
        out.set_int_numerator_val(*whole);
        if (in.denominator) out.set_int_denominator_val(static_cast<int64_t>(*in.denominator));
    }
    if (const auto* real = std::get_if<double>(&in.value)) {
        out.set_float_numerator_val(*real);
        if (in.denominator) out.set_float_denominator_val(*in.denominator);
    }
    out.set_unit(in.unit);
    out.set_desc(in.description);
    return out;
}

model::StatObject to_model(const sdk::StatObject& in) {
    model::StatObject out;
    for (const auto& [key, value] : in.values) (*out.mutable_attributes())[key] = to_model(value);
    for (const auto& [key, nested] : in.nested) (*out.mutable_nested())[key] = to_model(nested);
    return out;
}

model::DeviceStats to_model(const sdk::DeviceStats& in) {
    model::DeviceStats out;
    *out.mutable_summary() = to_model(in.summary);
    *out.mutable_stats() = to_model(in.stats);
    out.set_timestamp(in.timestamp_unix_ns);
    auto usage = model::usage_of(out);
    if (in.utilization_percent) usage.set_percent(*in.utilization_percent);
    if (in.memory_used_mb) usage.set_memory_mb(*in.memory_used_mb);
    if (in.memory_total_mb) usage.set_total_memory_mb(*in.memory_total_mb);
    if (usage.ByteSizeLong() > 0) *out.mutable_usage() = std::move(usage);
    return out;
}

bool fails_its_tasks(const sdk::Device& device) {
    return !device.healthy && !device.draining;
}

const sdk::Device* find_failed_part(const ReportedDevices& reported, const ReportedDevices::Entry& whole) {
    for (const auto& other : reported.list().all()) {
        if (other.parent != whole.device->id || other.plugin != whole.source->name()) continue;
        if (const auto* part = reported.find(other)->device; fails_its_tasks(*part)) return part;
    }
    return nullptr;
}

bool has_device(const sdk::DeviceGroup& group, const std::string& id) {
    return std::ranges::count(group.devices, id, &sdk::Device::id) > 0;
}

// Starts an asynchronous plugin call and waits for its result.
template <class T, class Start>
Result<T> call_plugin(const Start& start) {
    auto promise = std::make_shared<std::promise<Result<T>>>();
    auto future = promise->get_future();
    start([promise](Result<T> result) { promise->set_value(std::move(result)); });
    if (future.wait_for(std::chrono::nanoseconds(kAnswerSlackNs)) != std::future_status::ready)
        return Error(Code::DeadlineExceeded, "the device plugin did not respond", Retry::Yes);
    return future.get();
}

// Marks the error as a device's fault if the plugin's report confirms that, which can take a moment.
Error classify_refusal(const DeviceSource& source, const model::AllocatedDeviceResource& wanted,
                       Error error) {
    // The task is replaced at once, so the servers must learn of the fault first.
    constexpr auto kReportTime = std::chrono::milliseconds(500);
    if (error.code() != Code::FailedPrecondition && error.code() != Code::NotFound) return error;
    const auto is_faulty = [&](const sdk::Device& one) {
        return !one.healthy && std::ranges::count(wanted.device_ids(), one.id) > 0;
    };
    const auto has_faulty = [&](const sdk::DeviceGroup& group) {
        return std::ranges::any_of(group.devices, is_faulty);
    };
    for (const int64_t until = mono_now() + kSecond; std::ranges::none_of(source.groups(), has_faulty);) {
        if (mono_now() >= until) return error;
        std::this_thread::sleep_for(kPoll);
    }
    std::this_thread::sleep_for(kReportTime);
    return std::move(error).with_detail(UnhealthyDevice{});
}

// Publishes the GPUs' NVLink domain as a node attribute, for gang placement, if there is exactly one.
void set_nvlink_domain(model::Node& node) {
    const std::string key = "gpu.nvlink_domain";
    std::set<std::string> domains;
    for (const auto& group : node.node_resources().devices())
        if (const auto found = group.attributes().find("nvlink_domain"); found != group.attributes().end())
            domains.insert(found->second.string());
    node.mutable_attributes()->erase(key);
    if (domains.size() == 1) (*node.mutable_attributes())[key] = *domains.begin();
}

}  // namespace

DeviceManager::DeviceManager(Sources sources, int64_t reserve_wait_ns)
    : sources_(std::move(sources)), reserve_wait_ns_(reserve_wait_ns) {}

DeviceManager::DeviceManager(Sources sources, DeviceClaims& claims) : DeviceManager(std::move(sources)) {
    claims_ = &claims;
}

void DeviceManager::apply(model::Node& node) const {
    std::map<std::tuple<std::string, std::string, std::string>, sdk::DeviceGroup> all;
    std::map<decltype(all)::key_type, std::string> plugins;
    for (const auto& source : sources_()) {
        for (auto& group : source->groups()) {
            auto key = std::tuple(group.vendor, group.type, group.name);
            plugins.try_emplace(key, source->name());
            if (!all.emplace(std::move(key), group).second) {
                log::warn(kLog, "another plugin already provides these devices",
                          {{"plugin", source->name()},
                           {"group", fmt::format("{}/{}/{}", group.vendor, group.type, group.name)}});
            }
        }
    }
    auto& devices = *node.mutable_node_resources()->mutable_devices();
    devices.Clear();
    for (const auto& [key, group] : all) {
        auto& added = *devices.Add() = to_model(group, node.node_resources().processors().topology());
        added.set_plugin(plugins[key]);
    }
    std::vector<std::string> evacuated;
    for (const auto& [key, group] : all)
        for (const auto& device : group.devices)
            if (!device.healthy && device.evacuate) evacuated.push_back(device.id);
    node.mutable_attributes()->erase(model::kEvacuatedDevices);
    if (!evacuated.empty()) (*node.mutable_attributes())[model::kEvacuatedDevices] = join(evacuated, ",");
    set_nvlink_domain(node);
    if (claims_) claims_->apply(node);
}

std::string DeviceManager::trouble(const model::AllocatedDeviceResource& given) const {
    const ReportedDevices reported(sources_);
    for (int i = 0; i < given.device_ids_size(); ++i) {
        const auto held = model::identity_of(given, i);
        const auto name = fmt::format("{}[{}]", held.group, held.id);
        if (const auto* entry = reported.find(held)) {
            if (fails_its_tasks(*entry->device))
                return fmt::format("{}: {}", name, entry->device->health_description);
            if (const auto* part = find_failed_part(reported, *entry))
                return fmt::format("{}: {}: {}", name, part->id, part->health_description);
            continue;
        }
        for (const auto& other : reported.list().all())
            if (other.vendor == held.vendor && model::is_same_card(other, held))
                return fmt::format("{}: the device no longer exists; its card now has {}", name, other.id);
    }
    return "";
}

Result<sdk::DeviceClaim> DeviceManager::claim_for(const ReportedDevices::Entry& owner,
                                                  const model::AllocatedDeviceResource& wanted,
                                                  sdk::DeviceClaim task) const {
    DROVER_TRY(const auto config, encode_device_config(*owner.group, wanted));
    task.device_ids.assign(wanted.device_ids().begin(), wanted.device_ids().end());
    task.share = {wanted.share(), wanted.memory_mb()};
    for (const auto& id : task.device_ids) {
        task.assignments[id].config = config;
        if (claims_ != nullptr)
            task.assignments[id].slots = claims_->slots_of(task, owner.source->name(), id);
    }
    return task;
}

Result<sdk::DeviceReservation> DeviceManager::reserve(const model::AllocatedDeviceResource& wanted,
                                                      const sdk::DeviceClaim& task) const {
    const int64_t until = mono_now() + reserve_wait_ns_;
    for (;;) {
        Error last(Code::NotFound, "no device plugin on this node provides them", Retry::Yes);
        const ReportedDevices reported(sources_);
        if (const auto* owner = reported.find_group(wanted)) {
            const auto& source = owner->source;
            if (source->maintenance() != Maintenance::None)
                return classify_refusal(*source, wanted,
                                        Error(Code::FailedPrecondition, "it is released for maintenance"));
            DROVER_TRY(const auto claim, claim_for(*owner, wanted, task));
            auto reserved = call_plugin<sdk::DeviceReservation>(
                [&](auto done) { source->reserve(claim, std::move(done)); });
            if (reserved) return reserved;
            if (!plugin_lost(reserved.error())) return classify_refusal(*source, wanted, reserved.error());
            last = Error(reserved.error().code(), reserved.error().message(), Retry::Yes);
        }
        if (mono_now() >= until) return last;
        std::this_thread::sleep_for(kPoll);  // the agent has just started, or the plugin is being relaunched
    }
}

Status DeviceManager::clear_fault(const std::string& device_id) const {
    const bool abandoned = claims_ && claims_->abandon(device_id);
    for (const auto& source : sources_()) {
        if (std::ranges::none_of(source->groups(),
                                 [&](const auto& group) { return has_device(group, device_id); }))
            continue;
        auto cleared = call_plugin<void>([&](auto done) { source->clear_fault(device_id, std::move(done)); });
        if (cleared) return {};
        const bool unsupported = cleared.error().code() == Code::Unimplemented;
        if (abandoned && (unsupported || plugin_down(cleared.error()))) return {};
        if (!unsupported) return cleared;
        return make_error(Code::FailedPrecondition,
                          "plugin {:?} does not record faults; it reports the current health of {}",
                          source->name(), device_id);
    }
    if (abandoned) return {};
    return make_error(Code::NotFound,
                      "the node has no device {:?}; `drover node status -verbose` lists the IDs", device_id);
}

std::vector<model::DeviceGroupStats> DeviceManager::stats() const {
    std::vector<model::DeviceGroupStats> out;
    for (const auto& source : sources_()) {
        const auto groups = source->reported();
        for (const auto& group : source->stats()) {
            auto& to = out.emplace_back();
            for (const auto& known : groups)
                if (std::tie(known.vendor, known.type, known.name) ==
                    std::tie(group.vendor, group.type, group.name))
                    to.set_device_class(device_class_name(known));
            to.set_vendor(group.vendor);
            to.set_type(group.type);
            to.set_name(group.name);
            for (const auto& [id, stats] : group.instances)
                (*to.mutable_instance_stats())[id] = to_model(stats);
        }
    }
    return out;
}

std::vector<model::DeviceGroupStats> DeviceManager::stats(
    const std::vector<const model::AllocatedDeviceResource*>& given, const std::string& alloc_id,
    const std::string& task) const {
    std::vector<model::DeviceGroupStats> out;
    if (given.empty()) return out;
    const ReportedDevices reported(sources_);
    for (const auto& group : stats()) {
        model::DeviceGroupStats part;
        for (const auto* one : given)
            for (int i = 0; i < one->device_ids_size(); ++i) {
                const auto held = model::identity_of(*one, i);
                const auto at = reported.list().find(held);
                const auto found = group.instance_stats().find(held.id);
                if (at && reported.list().all()[*at].group == model::group_name(group) &&
                    found != group.instance_stats().end())
                    keep_own_use((*part.mutable_instance_stats())[held.id] = found->second, *one, alloc_id,
                                 task);
            }
        if (part.instance_stats().empty()) continue;
        part.set_vendor(group.vendor());
        part.set_type(group.type());
        part.set_name(group.name());
        part.set_device_class(group.device_class());
        out.push_back(std::move(part));
    }
    return out;
}

}  // namespace drover::agent
