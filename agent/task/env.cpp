// SPDX-License-Identifier: Apache-2.0
#include "agent/task/env.h"

#include "base/clock.h"
#include "base/number_list.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "model/status.h"

namespace drover::agent {
namespace {

using Env = std::map<std::string, std::string>;

void set(Env& env, std::string_view key, std::string value) {
    if (!value.empty()) env[std::string(key)] = std::move(value);
}

void add_identity(Env& env, const EnvInput& in) {
    const auto& job = in.alloc.job();
    set(env, "NOMAD_ALLOC_ID", in.alloc.id());
    set(env, "NOMAD_SHORT_ALLOC_ID", short_id(in.alloc.id()));
    set(env, "NOMAD_ALLOC_NAME", in.alloc.name());
    if (const auto index = model::alloc_index(in.alloc.name()); index >= 0) {
        env["NOMAD_ALLOC_INDEX"] = fmt::format("{}", index);
    }
    set(env, "NOMAD_TASK_NAME", in.task.name());
    set(env, "NOMAD_GROUP_NAME", in.alloc.task_group());
    set(env, "NOMAD_JOB_ID", in.alloc.job_id());
    set(env, "NOMAD_JOB_NAME", job.name());
    set(env, "NOMAD_JOB_PARENT_ID", job.parent_id());
    set(env, "NOMAD_DC", in.node.datacenter());
    set(env, "NOMAD_NAMESPACE", in.alloc.namespace_());
    set(env, "NOMAD_REGION", in.region);
}

void add_resources(Env& env, const EnvInput& in) {
    const auto& tasks = in.alloc.allocated_resources().tasks();
    const auto found = tasks.find(in.task.name());
    if (found != tasks.end()) {
        const auto& given = found->second;
        env["NOMAD_CPU_LIMIT"] = fmt::format("{}", given.cpu().cpu_shares());
        env["NOMAD_MEMORY_LIMIT"] = fmt::format("{}", given.memory().memory_mb());
        if (given.memory().memory_max_mb() > 0) {
            env["NOMAD_MEMORY_MAX_LIMIT"] = fmt::format("{}", given.memory().memory_max_mb());
        }
        std::vector<std::string> cores;
        for (const auto core : given.cpu().reserved_cores()) cores.push_back(fmt::format("{}", core));
        env["NOMAD_CPU_CORES"] = cores.empty() ? std::string(" ") : join(cores, ",");
    }
    set(env, "NOMAD_PARENT_CGROUP", in.parent_cgroup);
    set(env, "NOMAD_ALLOC_DIR", in.alloc_dir);
    set(env, "NOMAD_TASK_DIR", in.task_dir);
    set(env, "NOMAD_SECRETS_DIR", in.secrets_dir);
}

std::string address(const std::string& ip, int64_t port) {
    return ip.find(':') != std::string::npos ? fmt::format("[{}]:{}", ip, port)
                                             : fmt::format("{}:{}", ip, port);
}

// A variable named after a label or key of the job, which may hold what names of variables cannot.
void name_after(TaskEnv& env, std::string_view prefix, std::string_view label, const std::string& value) {
    const std::string name = fmt::format("{}{}", prefix, env_key(label));
    env.env[name] = value;
    if (std::string written = fmt::format("{}{}", prefix, label); written != name)
        env.as_written[std::move(written)] = value;
}

void add_port(TaskEnv& env, const std::string& label, const std::string& host_ip, int64_t host_port,
              int64_t to) {
    const int64_t inside = to > 0 ? to : host_port;
    name_after(env, "NOMAD_IP_", label, host_ip);
    name_after(env, "NOMAD_PORT_", label, fmt::format("{}", inside));
    name_after(env, "NOMAD_ADDR_", label, address(host_ip, host_port));
    name_after(env, "NOMAD_HOST_IP_", label, host_ip);
    name_after(env, "NOMAD_HOST_PORT_", label, fmt::format("{}", host_port));
    name_after(env, "NOMAD_HOST_ADDR_", label, address(host_ip, host_port));
    if (!host_ip.empty()) {
        name_after(env, host_ip.find(':') != std::string::npos ? "NOMAD_IPv6_" : "NOMAD_IPv4_", label,
                   host_ip);
    }
    name_after(env, "NOMAD_ALLOC_PORT_", label, fmt::format("{}", inside));
}

void add_ports(TaskEnv& env, const EnvInput& in) {
    const auto& given = in.alloc.allocated_resources();
    for (const auto& port : given.shared().ports()) {
        add_port(env, port.label(), port.host_ip(), port.value(), port.to());
    }
    const auto& network = in.alloc.network_status();
    if (!network.address().empty()) {
        for (const auto& port : given.shared().ports()) {
            const int64_t inside = port.to() > 0 ? port.to() : port.value();
            name_after(env, "NOMAD_ALLOC_IP_", port.label(), network.address());
            name_after(env, "NOMAD_ALLOC_ADDR_", port.label(), address(network.address(), inside));
            if (!network.interface_name().empty())
                name_after(env, "NOMAD_ALLOC_INTERFACE_", port.label(), network.interface_name());
        }
    }
    // Task networks, of old job files: one's own ports plain, those of siblings with the task's name in
    // front.
    for (const auto& [name, task] : given.tasks()) {
        for (const auto& net : task.networks()) {
            for (const auto* ports : {&net.reserved_ports(), &net.dynamic_ports()}) {
                for (const auto& port : *ports) {
                    if (name == in.task.name()) {
                        add_port(env, port.label(), net.ip(), port.value(), port.to());
                        continue;
                    }
                    const std::string label = name + "_" + port.label();
                    name_after(env, "NOMAD_IP_", label, net.ip());
                    name_after(env, "NOMAD_PORT_", label, fmt::format("{}", port.value()));
                    name_after(env, "NOMAD_ADDR_", label, address(net.ip(), port.value()));
                }
            }
        }
    }
}

// Where the sidecars of the group take connections to other services.
void add_upstreams(TaskEnv& env, const EnvInput& in) {
    for (const auto& service : in.group.services())
        for (const auto& upstream : service.connect().sidecar_service().proxy().upstreams()) {
            const auto name = interpolate(upstream.destination_name(), env);
            const auto& bound = upstream.local_bind_address();
            const std::string ip =
                bound.empty() || bound == "0.0.0.0" ? "127.0.0.1" : interpolate(bound, env);
            name_after(env, "NOMAD_UPSTREAM_IP_", name, ip);
            name_after(env, "NOMAD_UPSTREAM_PORT_", name, std::to_string(upstream.local_bind_port()));
            name_after(env, "NOMAD_UPSTREAM_ADDR_", name, address(ip, upstream.local_bind_port()));
        }
}

// Lists are in the order of the ranks, with nothing between two commas for one that lacks the thing.
void add_gang(TaskEnv& env, const EnvInput& in) {
    const auto& gang = in.alloc.gang();
    if (gang.members().empty()) return;
    env.env["DROVER_GANG_RANK"] = std::to_string(gang.rank());
    env.env["DROVER_GANG_SIZE"] = std::to_string(gang.size());
    env.env["DROVER_GANG_LEADER_IP"] = gang.members(0).address();
    for (const auto& [label, port] : gang.members(0).ports())
        name_after(env, "DROVER_GANG_LEADER_PORT_", label, std::to_string(port));
    if (gang.members_size() < gang.size()) return;
    std::vector<std::string> ips, names;
    std::map<std::string, std::vector<std::string>> addresses;
    for (const auto& member : gang.members()) {
        for (const auto& [label, port] : member.ports()) {
            addresses[label].resize(static_cast<size_t>(gang.size()));
            addresses[label][ips.size()] = address(member.address(), port);
        }
        ips.push_back(member.address());
        names.push_back(member.node_name());
    }
    env.env["DROVER_GANG_IPS"] = join(ips, ",");
    if (in.task.has_init()) env.env["DROVER_GANG_NODES"] = join(names, ",");
    for (const auto& [label, list] : addresses) name_after(env, "DROVER_GANG_ADDRS_", label, join(list, ","));
}

void add_run(TaskEnv& env, const EnvInput& in) {
    const auto index =
        static_cast<uint64_t>(in.group.has_max_concurrent() ? model::alloc_index(in.alloc.name()) : 0);
    if (in.group.has_max_concurrent()) {
        const auto values = parse_number_list(in.group.array_values());
        env.env["DROVER_ARRAY_VALUE"] =
            values && index < values->size() ? std::to_string((*values)[index]) : std::to_string(index);
    }
    if (!in.task.has_init()) return;
    env.env["DROVER_RUN_NUMBER"] = std::to_string(in.alloc.job().run_number());
    env.env["DROVER_INDEX_NUMBER"] = std::to_string(in.alloc.job().run_number() + index);
    env.env["DROVER_RESTART_COUNT"] = std::to_string(in.alloc.earlier_attempts() + in.resumes);
}

std::map<std::string, std::string> merged_meta(const EnvInput& in) {
    std::map<std::string, std::string> meta(in.alloc.job().meta().begin(), in.alloc.job().meta().end());
    for (const auto& [key, value] : in.group.meta()) meta[key] = value;
    for (const auto& [key, value] : in.task.meta()) meta[key] = value;
    return meta;
}

// What a node says of itself beside its attributes and meta.
std::map<std::string_view, std::string> node_names(const TaskEnv& env) {
    return {{"node.unique.id", env.node->id()},
            {"node.unique.name", env.node->name()},
            {"node.datacenter", env.node->datacenter()},
            {"node.region", env.region},
            {"node.class", env.node->node_class()},
            {"node.pool", env.node->node_pool()}};
}

std::optional<std::string> node_value(const std::string& name, const TaskEnv& env) {
    const auto inside = [&name](const auto& values) -> std::optional<std::string> {
        const auto found = values.find(name.substr(5));
        return found != values.end() ? std::optional(found->second) : std::nullopt;
    };
    if (starts_with(name, "attr.")) return inside(env.node->attributes());
    if (starts_with(name, "meta.")) return inside(env.node->meta());
    if (!starts_with(name, "node.")) return std::nullopt;
    const auto names = node_names(env);
    const auto found = names.find(name);
    return found != names.end() ? std::optional(found->second) : std::nullopt;
}

std::optional<std::string> variable(const std::string& name, const TaskEnv& env) {
    for (const Env* known : {&env.env, &env.as_written, &env.secrets})
        if (const auto found = known->find(name); found != known->end()) return found->second;
    return std::nullopt;
}

// The value of what stands between "${" and "}", or nothing.
std::optional<std::string> resolve(std::string_view name, const TaskEnv& env) {
    const std::string key(trim(name));
    if (auto value = node_value(key, env)) return value;
    if (starts_with(key, "env[\"") && ends_with(key, "\"]"))
        return variable(key.substr(5, key.size() - 7), env).value_or("");
    return variable(key, env);
}

}  // namespace

std::string env_key(std::string_view text) {
    std::string key(text);
    for (char& c : key) {
        const bool fine =
            (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
        if (!fine) c = '_';
    }
    return key;
}

TaskEnv build_env(const EnvInput& in) {
    TaskEnv out;
    out.node = &in.node;
    out.region = in.region;
    for (const auto& [key, value] : in.host_env)  // first: everything below wins over it
        if (!starts_with(key, "NOMAD_")) out.env[key] = value;
    add_identity(out.env, in);
    add_resources(out.env, in);
    add_ports(out, in);
    add_gang(out, in);
    add_run(out, in);
    if (in.deadline_ns != 0) out.env["DROVER_DEADLINE"] = std::to_string(in.deadline_ns / kSecond);
    for (const auto& [key, value] : merged_meta(in)) {
        const std::string text = interpolate(value, out);
        name_after(out, "NOMAD_META_", to_upper(key), text);
        name_after(out, "NOMAD_META_", key, text);
    }
    add_upstreams(out, in);
    // Values may refer to everything above and, as names in the block are unordered, not to one another.
    Env block;
    for (const auto& [key, value] : in.task.env()) out.block[interpolate(key, out)] = value;
    for (const auto& [key, value] : out.block) {
        block[key] = interpolate(value, out);
        if (const auto earlier = out.env.find(key); earlier != out.env.end()) out.overridden.insert(*earlier);
    }
    for (auto& [key, value] : block) out.env[key] = std::move(value);
    return out;
}

TaskEnv group_env(const model::Allocation& alloc, const model::TaskGroup& group, const model::Node& node,
                  const std::string& region) {
    return build_env({.alloc = alloc,
                      .group = group,
                      .task = model::Task::default_instance(),
                      .node = node,
                      .region = region,
                      .alloc_dir = {},
                      .task_dir = {},
                      .secrets_dir = {},
                      .parent_cgroup = {},
                      .host_env = {}});
}

Env add_variable(TaskEnv& env, const std::string& name, const std::string& value) {
    env.block.erase(name);
    env.overridden.erase(name);
    env.env[name] = value;
    TaskEnv outside_block = env;
    for (const auto& entry : env.block) outside_block.env.erase(entry.first);
    outside_block.env.insert(env.overridden.begin(), env.overridden.end());
    Env changed = {{name, value}};
    for (const auto& [key, text] : env.block)
        if (env_key(text).find(env_key(name)) != std::string::npos)
            env.env[key] = changed[key] = interpolate(text, outside_block);
    return changed;
}

Env add_secrets(TaskEnv& env, const model::Task& task, Env secrets) {
    env.secrets = std::move(secrets);
    Env changed;
    for (const auto& [key, value] : task.env())
        if (value.find("${secret.") != std::string::npos)
            changed[interpolate(key, env)] = interpolate(value, env);
    for (const auto& [key, value] : changed) env.env[key] = value;
    return changed;
}

std::string interpolate(std::string_view text, const TaskEnv& env) {
    std::string out;
    size_t at = 0;
    while (at < text.size()) {
        const size_t open = text.find("${", at);
        if (open == std::string_view::npos) break;
        if (open > at && text[open - 1] == '$') {  // "$${": an escaped "${"
            out.append(text.substr(at, open - 1 - at)).append("${");
            at = open + 2;
            continue;
        }
        const size_t close = text.find('}', open);
        if (close == std::string_view::npos) break;
        out.append(text.substr(at, open - at));
        const auto name = text.substr(open + 2, close - open - 2);
        if (const auto value = resolve(name, env)) {
            out.append(*value);
        } else {
            out.append(text.substr(open, close - open + 1));
        }
        at = close + 1;
    }
    out.append(text.substr(std::min(at, text.size())));
    return out;
}

std::map<std::string, std::string> hcl_variables(const TaskEnv& env) {
    std::map<std::string, std::string> all;
    for (const auto& [key, value] : node_names(env)) all.emplace(key, value);
    for (const auto& [key, value] : env.node->attributes()) all.emplace("attr." + key, value);
    for (const auto& [key, value] : env.node->meta()) all.emplace("meta." + key, value);
    for (const Env* known : {&env.env, &env.as_written, &env.secrets})
        all.insert(known->begin(), known->end());
    return all;
}

TaskEnv with_relative_dirs(TaskEnv env) {
    env.env["NOMAD_TASK_DIR"] = "local";
    env.env["NOMAD_SECRETS_DIR"] = "secrets";
    env.env["NOMAD_ALLOC_DIR"] = "../alloc";
    return env;
}

}  // namespace drover::agent
