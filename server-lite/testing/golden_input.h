// SPDX-License-Identifier: Apache-2.0
// Builds nodes, jobs and volumes from the command arguments in golden_test.cpp's scenarios.
#pragma once
#include <map>
#include <string>

#include "base/clock.h"
#include "base/strings.h"
#include "model/devices.h"
#include "model/endings.h"
#include "model/gang_lifecycle.h"
#include "model/volumes.h"
#include "proto/model/host_volume.pb.h"
#include "proto/model/quota.pb.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/place/feasible.h"

namespace drover::server::scenario {

using Args = std::map<std::string, std::string>;

inline int64_t number(Args& args, const std::string& key, int64_t otherwise) {
    return args.contains(key) ? *parse_int(args[key]) : otherwise;
}

template <class T>
void fill(T& constraint, const std::string& text) {
    const auto parts = split(text, '|');
    constraint.set_l_target(parts[0]);
    constraint.set_operand(parts[1]);
    constraint.set_r_target(parts.size() > 2 ? parts[2] : "");
}

// Parses "x1:2:80GiB": two instances of acme/gpu/x1 with 80 GiB each. The suffix ":sick" makes the first
// unhealthy, ":shared" shares them by memory, ":linked" joins them by NVLink, and ":split=N" puts those from
// N on into a second NUMA node.
inline void add_gpus(model::NodeDeviceResource& device, const std::string& text) {
    const auto parts = split(text, ':');
    device.set_vendor("acme");
    device.set_type("gpu");
    device.set_name(parts[0]);
    for (int64_t i = 0; i < *parse_int(parts[1]); ++i) {
        auto& instance = *device.add_instances();
        instance.set_id(fmt::format("{}-{}", parts[0], i));
        instance.set_healthy(i > 0 || parts.back() != "sick");
        if (parts.back() == "linked") instance.mutable_locality()->set_link_group("nvlink0");
        if (parts.back().starts_with("split="))
            instance.mutable_locality()->set_numa_node(i >= parse_int(parts.back().substr(6)));
    }
    if (parts.back() == "shared")
        device.mutable_sharing()->set_memory_mb(model::size_in_mib(parts[2]).value_or(0));
    (*device.mutable_attributes())["memory"] = parse_attribute(parts[2]);
}

inline void fill_node(model::Node& n, const std::string& name, Args& args) {
    n.set_id(name);
    n.set_name(name);
    if (n.datacenter().empty() || args.contains("dc"))
        n.set_datacenter(args.contains("dc") ? args["dc"] : "dc1");
    n.set_node_pool("default");
    n.set_status(args.contains("status") ? args["status"] : "ready");
    n.set_scheduling_eligibility("eligible");
    auto& r = *n.mutable_node_resources();
    if (args.contains("cpu") || r.cpu().cpu_shares() == 0)
        r.mutable_cpu()->set_cpu_shares(number(args, "cpu", 1000));
    if (args.contains("mem") || r.memory().memory_mb() == 0)
        r.mutable_memory()->set_memory_mb(number(args, "mem", 1000));
    r.mutable_disk()->set_disk_mb(100'000);
    r.set_min_dynamic_port(20000);
    r.set_max_dynamic_port(static_cast<int32_t>(19999 + number(args, "ports", 12001)));
    r.mutable_cpu()->set_total_cpu_cores(2);
    r.mutable_cpu()->clear_reservable_cpu_cores();
    r.mutable_cpu()->add_reservable_cpu_cores(0);
    r.mutable_cpu()->add_reservable_cpu_cores(1);
    if (r.node_networks().empty()) {
        auto& network = *r.add_node_networks();
        network.set_mode("host");
        auto& address = *network.add_addresses();
        address.set_alias("default");
        address.set_address("192.0.2.1");
    }
    if (args.contains("host_volume")) (*n.mutable_host_volumes())[args["host_volume"]].set_path("/srv");
    if (args.contains("class")) n.set_node_class(args["class"]);
    if (args.contains("reserved"))
        n.mutable_reserved_resources()->mutable_networks()->set_reserved_host_ports(args["reserved"]);
    for (const auto& [key, value] : args)
        if (key.starts_with("meta.")) (*n.mutable_meta())[key.substr(5)] = value;
    if (args.contains("gpus")) {
        r.clear_devices();
        for (const auto& group : split(args["gpus"], ',')) add_gpus(*r.add_devices(), group);
        auto& topology = *r.mutable_processors()->mutable_topology();
        for (uint32_t id = 0; args["gpus"].find("split") != std::string::npos && id < 2; ++id) {
            topology.add_node_ids(id);
            topology.add_cores()->set_id(id);
            topology.mutable_cores()->rbegin()->set_node_id(id);
        }
    }
    n.mutable_attributes()->erase("vault.version");
    if (args.contains("vault")) (*n.mutable_attributes())["vault.version"] = args["vault"];
    if (args.contains("pool")) n.set_node_pool(args["pool"]);
    if (args.contains("csi")) {  // any value other than "healthy" makes the CSI plugin unhealthy
        auto& plugin = (*n.mutable_csi_node_plugins())["disks"];
        plugin.set_healthy(args["csi"] == "healthy");
        plugin.mutable_node_info()->set_max_volumes(number(args, "volumes", 0));
        (*plugin.mutable_node_info()->mutable_accessible_topology()->mutable_segments())["zone"] =
            args["zone"];
    }
    for (const auto& [key, value] : args)
        if (key.starts_with("attr.")) (*n.mutable_attributes())[key.substr(5)] = value;
    if (args.contains("prefetch")) (*n.mutable_attributes())["driver.mock.prefetch"] = "image";
    auto& driver = (*n.mutable_drivers())[args.contains("driver") ? args["driver"] : "mock"];
    driver.set_detected(true);
    driver.set_healthy(!args.contains("sick"));
    n.set_computed_class(computed_class(n));
}

inline void fill_task(model::Task& t, Args& args) {
    t.set_name("t");
    t.set_driver(args.contains("driver") ? args["driver"] : "mock");
    t.mutable_resources()->set_cpu(number(args, "cpu", 100));
    t.mutable_resources()->set_memory_mb(number(args, "mem", 100));
    if (args.contains("cores")) t.mutable_resources()->set_cores(number(args, "cores", 1));
    if (args.contains("gpus")) {
        auto& device = *t.mutable_resources()->add_devices();
        device.set_name("gpu");
        device.set_count(static_cast<uint64_t>(number(args, "gpus", 1)));
        if (args.contains("model")) device.set_name("acme/gpu/" + args["model"]);
        device.set_memory(args["gpu_memory"]);
        if (args.contains("otherwise")) {  // a fallback GPU model and count, such as "x1:2"
            const auto parts = split(args["otherwise"], ':');
            device.add_otherwise()->set_name("acme/gpu/" + parts[0]);
            device.mutable_otherwise(0)->set_count(parse_uint(parts[1]).value_or(1));
        }
        if (args.contains("numa")) {
            t.mutable_resources()->mutable_numa()->set_affinity(args["numa"]);
            t.mutable_resources()->mutable_numa()->add_devices(device.name());
        }
        if (args.contains("gpu_constraint")) fill(*device.add_constraints(), args["gpu_constraint"]);
        for (int i = 1; args.contains(fmt::format("gpu_affinity{}", i)); ++i) {
            auto& affinity = *device.add_affinities();
            fill(affinity, args[fmt::format("gpu_affinity{}", i)]);
            affinity.set_weight(static_cast<int32_t>(number(args, fmt::format("gpu_weight{}", i), 50)));
        }
    }
    if (args.contains("env")) (*t.mutable_env())["V"] = args["env"];
    if (args.contains("env_template")) t.add_templates()->set_envvars(true);
    for (const char* key : {"image", "network_mode", "volume_driver"})
        if (args.contains(key)) (*t.mutable_config()->mutable_fields())[key].set_string_value(args[key]);
}

inline void fill_ports(model::TaskGroup& g, model::Task& t, Args& args) {
    if (args.contains("static") || args.contains("dynamic")) {
        auto& network = *g.add_networks();
        if (args.contains("static")) {
            auto& port = *network.add_reserved_ports();
            port.set_label("s");
            port.set_value(number(args, "static", 0));
        }
        if (args.contains("dynamic")) {
            auto& port = *network.add_dynamic_ports();
            port.set_label("d");
            port.set_to(-1);
        }
    }
    if (args.contains("task_static")) {
        auto& port = *t.mutable_resources()->add_networks()->add_reserved_ports();
        port.set_label("t");
        port.set_value(number(args, "task_static", 0));
    }
}

inline void fill_policies(model::TaskGroup& g, Args& args) {
    if (args.contains("max_parallel")) {
        g.mutable_update()->set_max_parallel(number(args, "max_parallel", 1));
        g.mutable_update()->set_progress_deadline(10 * kMinute);
        g.mutable_update()->set_canary(number(args, "canary", 0));
    }
    if (args.contains("attempts") || args.contains("unlimited")) {
        auto& policy = *g.mutable_reschedule_policy();
        policy.set_attempts(number(args, "attempts", 0));
        policy.set_unlimited(args.contains("unlimited"));
        policy.set_interval(kHour);
        policy.set_delay(30 * kSecond);
        policy.set_delay_function("constant");
    }
    if (args.contains("lost_after"))
        g.mutable_disconnect()->set_lost_after(*parse_duration(args["lost_after"]));
    if (args.contains("stop_on_client_after"))
        g.mutable_disconnect()->set_stop_on_client_after(*parse_duration(args["stop_on_client_after"]));
    if (args.contains("replace")) g.mutable_disconnect()->set_replace(args["replace"] == "true");
    if (args.contains("reconcile")) g.mutable_disconnect()->set_reconcile(args["reconcile"]);
    if (args.contains("sticky_disk")) g.mutable_ephemeral_disk()->set_sticky(true);
    if (args.contains("gang")) g.set_gang(args["gang"]);
    if (args.contains("time_limit")) g.set_max_run_duration(*parse_duration(args["time_limit"]));
    if (args.contains("no_requeue")) g.set_requeue(false);
    if (args.contains("max_concurrent")) g.set_max_concurrent(number(args, "max_concurrent", 1));
}

inline void fill_gang(model::GangPolicy& policy, Args& args) {
    policy.set_name(args["gang"]);
    policy.set_recovery(args["recovery"]);
    policy.set_completion(args["completion"]);
    policy.set_required_topology(args["require"]);
    if (args.contains("prefer"))
        for (const auto& level : split(args["prefer"], ',')) policy.add_preferred_topology(level);
}

inline model::Job job_of(const std::string& name, Args& args) {
    model::Job j;
    j.set_id(name);
    j.set_name(name);
    j.set_namespace_(args.contains("namespace") ? args["namespace"] : "default");
    j.set_node_pool(args.contains("pool") ? args["pool"] : "default");
    j.set_type(args.contains("type") ? args["type"] : "service");
    j.set_priority(number(args, "priority", 50));
    j.add_datacenters(args.contains("dc") ? args["dc"] : "*");
    auto& g = *j.add_task_groups();
    g.set_name(args.contains("group") ? args["group"] : "g");
    g.set_count(number(args, "count", 1));
    g.mutable_ephemeral_disk()->set_size_mb(100);
    auto& t = *g.add_tasks();
    fill_task(t, args);
    if (args.contains("constraint")) fill(*g.add_constraints(), args["constraint"]);
    if (args.contains("parameterized")) j.mutable_parameterized_job()->set_payload("required");
    if (args.contains("distinct_hosts")) fill(*j.add_constraints(), "|distinct_hosts|true");
    if (args.contains("distinct_property"))
        fill(*j.add_constraints(), args["distinct_property"] + "|distinct_property|1");
    if (args.contains("affinity")) {
        fill(*g.add_affinities(), args["affinity"]);
        g.mutable_affinities(0)->set_weight(static_cast<int32_t>(number(args, "weight", 50)));
    }
    if (args.contains("spread")) g.add_spreads()->set_attribute(args["spread"]);
    fill_ports(g, t, args);
    fill_policies(g, args);
    if (args.contains("recovery")) fill_gang(*j.add_gangs(), args);
    if (args.contains("scheduler")) j.set_scheduler(args["scheduler"]);
    if (args.contains("all_at_once")) j.set_all_at_once(true);
    if (args.contains("volume")) {
        auto& request = (*g.mutable_volumes())["v"];
        request.set_type(args.contains("csi") ? "csi" : "host");
        if (args.contains("csi")) request.set_attachment_mode("file-system");
        request.set_read_only(args.contains("read_only"));
        request.set_source(args["volume"]);
        request.set_access_mode(args["access"]);
        request.set_sticky(args.contains("sticky"));
        request.set_per_alloc(args.contains("per_alloc"));
    }
    return j;
}

// Adds how the task ended: "timed_out", "interrupted", or "exited" with code 0 by itself.
inline void fill_ending(model::Allocation& update, const std::string& how) {
    if (how == "timed_out") return update.set_client_description(std::string(model::kTimeLimitExceeded));
    auto& task = (*update.mutable_task_states())["t"];
    task.set_state("dead");
    task.set_failed(how == "interrupted");
    task.add_events()->set_type("Terminated");
    if (task.failed()) (*task.mutable_events(0)->mutable_details())["interrupted"] = "true";
}

inline model::QuotaSpec quota_of(const std::string& name, Args& args) {
    model::QuotaSpec quota;
    quota.set_name(name);
    auto& limit = *quota.add_limits();
    limit.mutable_region_limit()->set_cpu(number(args, "cpu", 0));
    limit.mutable_region_limit()->set_allocations(number(args, "allocations", 0));
    const auto set_gpus = [&](model::QuotaResources& resources, const std::string& key) {
        auto& device = *resources.add_devices();
        device.set_name(args.contains("model") ? "acme/gpu/" + args["model"] : "acme/gpu");
        device.set_count(static_cast<uint64_t>(number(args, key, 0)));
    };
    if (args.contains("gpus")) set_gpus(*limit.mutable_region_limit(), "gpus");
    if (args.contains("guaranteed")) set_gpus(*limit.mutable_guaranteed(), "guaranteed");
    if (args.contains("guaranteed_cpu"))
        limit.mutable_guaranteed()->set_cpu(number(args, "guaranteed_cpu", 0));
    return quota;
}

inline model::HostVolume volume_of(const std::string& name, Args& args) {
    model::HostVolume volume;
    volume.set_id(fmt::format("{}-on-{}", name, args["on"]));
    volume.set_namespace_("default");
    volume.set_name(name);
    volume.set_node_id(args["on"]);
    volume.set_state(args.contains("state") ? args["state"] : std::string(model::kVolumeReady));
    auto& can = *volume.add_requested_capabilities();
    can.set_attachment_mode("file-system");
    can.set_access_mode(args.contains("access") ? args["access"] : "single-node-writer");
    return volume;
}

inline model::CSIVolume csi_volume_of(const std::string& name, Args& args) {
    model::CSIVolume volume;
    volume.set_namespace_("default");
    volume.set_id(name);
    volume.set_plugin_id("disks");
    volume.add_requested_capabilities()->set_access_mode(args["access"]);
    volume.mutable_requested_capabilities(0)->set_attachment_mode("file-system");
    if (args.contains("zone")) (*volume.add_topologies()->mutable_segments())["zone"] = args["zone"];
    return volume;
}

}  // namespace drover::server::scenario
