// SPDX-License-Identifier: Apache-2.0
// See validate.h: networks, ports, services and checks.
#include <map>
#include <set>

#include <re2/re2.h>

#include "base/clock.h"
#include "base/strings.h"
#include "model/validate.h"
#include "model/validate_parts.h"
#include "proto/model/model.pb.h"

namespace drover::model {

namespace {

void check_port(const Port& port, const std::string& mode, std::set<std::string>& labels,
                std::map<std::string, std::string>& statics, Findings& findings) {
    if (port.label().empty()) findings.add("a port has no label");
    if (!labels.insert(port.label()).second)
        findings.add("port \"{}\" is defined twice: labels must be unique", port.label());
    if (port.value() < 0) findings.add("port \"{}\": static = {} is negative", port.label(), port.value());
    if (port.value() > 65535)
        findings.add("port \"{}\": static = {} is above 65535", port.label(), port.value());
    if (port.to() < -1)
        findings.add("port \"{}\": to = {} is not a valid port; use -1 for the same number as the host port",
                     port.label(), port.to());
    if (port.to() > 65535) findings.add("port \"{}\": to = {} is above 65535", port.label(), port.to());
    if (port.ignore_collision() && mode != "" && mode != "host")
        findings.add("port \"{}\": ignore_collision needs network mode \"host\", not \"{}\"", port.label(),
                     mode);
    if (port.value() <= 0 || port.ignore_collision()) return;
    std::string key = fmt::format("{}/{}", port.host_network(), port.value());
    if (auto [before, fresh] = statics.emplace(key, port.label()); !fresh)
        findings.add("static port {} is already reserved as \"{}\"", port.value(), before->second);
}

// A label of the group's, a number, or what only the client knows.
bool names_port(const std::string& text, const std::set<std::string>& labels) {
    return labels.contains(text) || parse_uint(text) || text.find("${") != std::string::npos;
}

// What a service and its checks name, but no network block has.
std::set<std::string> missing_ports(const Service& service, const std::set<std::string>& labels) {
    std::set<std::string> missing;
    const auto look = [&](const std::string& label) {
        if (!label.empty() && !names_port(label, labels)) missing.insert(label);
    };
    look(service.port_label());
    for (const auto& check : service.checks()) look(check.port_label());
    return missing;
}

// With a scheme; "/probe?target=https://example.com" is a path.
bool is_whole_url(std::string_view path) {
    static const RE2 pattern("^[A-Za-z][A-Za-z0-9+.-]*:");
    return RE2::PartialMatch(re2::StringPiece(path.data(), path.size()), pattern);
}

Findings check_check(const ServiceCheck& check, const Service& service) {
    Findings findings;
    if (!one_of(check.type(), {"http", "tcp", "grpc", "script"}))
        findings.add("check type \"{}\" is unknown: expected tcp, http, grpc or script", check.type());
    // An exposed check gets a port of its own.
    const bool needs_port = one_of(check.type(), {"http", "tcp", "grpc"}) && !check.expose();
    if (needs_port && check.port_label().empty() && service.port_label().empty())
        findings.add("a port is required, but neither the check nor its service has one");
    if (check.interval() < kSecond)
        findings.add("interval {} is too short: expected at least 1s", format_duration(check.interval()));
    if (check.timeout() < kSecond)
        findings.add("timeout {} is too short: expected at least 1s", format_duration(check.timeout()));
    if (check.type() == "http" && check.path().empty()) findings.add("a check of type http needs a path");
    if (check.type() == "http" && is_whole_url(check.path()))
        findings.add("path \"{}\" is a full URL: expected only the path, such as \"/health\"", check.path());
    if (check.type() == "script" && check.command().empty())
        findings.add("a check of type script needs a command");
    if (!one_of(check.initial_status(), {"", "passing", "warning", "critical"}))
        findings.add("initial_status \"{}\" is unknown: expected passing, warning or critical",
                     check.initial_status());
    if (!one_of(check.on_update(), {"", "require_healthy", "ignore_warnings", "ignore"}))
        findings.add("on_update \"{}\" is unknown: expected require_healthy, ignore_warnings or ignore",
                     check.on_update());
    if (!one_of(check.address_mode(), {"", "host", "driver", "alloc", "alloc_ipv6"}))
        findings.add(
            "address_mode \"{}\" is not valid for checks: expected host, driver, alloc or alloc_ipv6",
            check.address_mode());
    constexpr size_t kNotesMax = 255;
    if (check.notes().size() > kNotesMax) findings.add("notes must have at most {} characters", kNotesMax);
    if (check.success_before_passing() < 0) findings.add("success_before_passing is negative");
    if (check.failures_before_critical() < 0) findings.add("failures_before_critical is negative");
    if (check.failures_before_warning() < 0) findings.add("failures_before_warning is negative");
    if (check.has_check_restart()) {
        if (check.check_restart().limit() > 0 && check.on_update() == "ignore")
            findings.add("check_restart and on_update \"ignore\" cannot be combined");
        if (check.check_restart().limit() < 0)
            findings.add("check_restart: limit {} is negative", check.check_restart().limit());
        if (check.check_restart().grace() < 0)
            findings.add("check_restart: grace {} is negative",
                         format_duration(check.check_restart().grace()));
    }
    return findings;
}

Findings check_service(const Service& service, bool of_task) {
    Findings findings;
    // Variables are filled in on the client, so what holds them is not judged here.
    static const RE2 kVariable(R"(\$\{[^}]*\})");
    std::string name = service.name();
    RE2::GlobalReplace(&name, kVariable, "x");
    if (!is_service_name(name))
        findings.add(
            "service name \"{}\": expected 1 to 63 letters, digits or \"-\", with no \"-\" at the start or "
            "end",
            service.name());
    if (!one_of(service.provider(), {"consul", "nomad"}))
        findings.add("provider \"{}\" is unknown: expected consul or nomad", service.provider());
    if (service.provider() == "consul" && !one_of(service.kind(), {"", "api-gateway", "ingress-gateway",
                                                                   "mesh-gateway", "terminating-gateway"}))
        findings.add(
            "kind {:?} is unknown: expected api-gateway, ingress-gateway, mesh-gateway or "
            "terminating-gateway",
            service.kind());
    if (!one_of(service.address_mode(), {"", "auto", "host", "driver", "alloc", "alloc_ipv6"}))
        findings.add("address_mode \"{}\" is unknown: expected auto, host, driver, alloc or alloc_ipv6",
                     service.address_mode());
    if (!service.address().empty() && !one_of(service.address_mode(), {"", "auto"}))
        findings.add("a custom address needs address_mode \"auto\"");
    if (!one_of(service.on_update(), {"", "require_healthy", "ignore_warnings", "ignore"}))
        findings.add("on_update \"{}\" is unknown: expected require_healthy, ignore_warnings or ignore",
                     service.on_update());
    std::set<std::string> names;
    for (const auto& check : service.checks()) {
        // Of a group's services two may have one name, as two without a name have.
        if (!names.insert(check.name()).second && of_task)
            findings.add("check \"{}\" is defined twice", check.name());
        findings.nest(fmt::format("Check {} invalid", check.name()), check_check(check, service));
    }
    return findings;
}

}  // namespace

std::set<std::string> port_labels(const TaskGroup& group, const Task* task) {
    std::set<std::string> labels;
    auto take = [&](const NetworkResource& network) {
        for (const auto& port : network.reserved_ports()) labels.insert(port.label());
        for (const auto& port : network.dynamic_ports()) labels.insert(port.label());
    };
    for (const auto& network : group.networks()) take(network);
    if (task != nullptr)
        for (const auto& network : task->resources().networks()) take(network);
    return labels;
}

bool is_hostname(std::string_view name) {
    static const RE2 pattern(
        R"((\w([\w-]{0,61}\w)?)(\.\w([\w-]{0,61}\w)?)*)");  // an underscore is no host's, but names in use have it
    return name.size() <= 253 && RE2::FullMatch(re2::StringPiece(name.data(), name.size()), pattern);
}

bool is_service_name(std::string_view name) {
    static const RE2 pattern(R"((?i)[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)");
    return RE2::FullMatch(re2::StringPiece(name.data(), name.size()), pattern);
}

Findings check_networks(const TaskGroup& group) {
    Findings findings;
    if (group.networks_size() > 1) {
        bool connect = false;
        for (const auto& service : group.services()) connect = connect || service.has_connect();
        if (connect)
            findings.add("Consul Connect needs exactly one network; the group has {}", group.networks_size());
    }
    std::set<std::string> labels;
    std::map<std::string, std::string> statics;
    auto check = [&](const NetworkResource& network) {
        const auto& mode = network.mode();
        if (!one_of(mode, {"", "host", "bridge", "none"}) && !(starts_with(mode, "cni/") && mode.size() > 4))
            findings.add(
                "Invalid network mode \"{}\"; expected \"host\", \"bridge\", \"none\" or \"cni/<name>\"",
                mode);
        for (const auto& port : network.reserved_ports()) check_port(port, mode, labels, statics, findings);
        for (const auto& port : network.dynamic_ports()) check_port(port, mode, labels, statics, findings);
        const auto& hostname = network.hostname();
        if (!hostname.empty() && hostname.find("${") == std::string::npos && !is_hostname(hostname))
            findings.add("hostname \"{}\" is not a valid DNS name", hostname);
        for (const auto& [name, value] : network.cni().args())
            if (name.find(';') != std::string::npos || value.find(';') != std::string::npos)
                findings.add("CNI args may not contain ';': \"{}\"", name);
    };
    for (const auto& network : group.networks()) check(network);
    const auto of_group = labels;
    for (const auto& task : group.tasks()) {
        labels = of_group;  // a task sees these too, by the same variables
        for (const auto& network : task.resources().networks()) check(network);
    }
    return findings;
}

void warn_ports(const TaskGroup& group, std::vector<std::string>& warnings) {
    const auto labels = port_labels(group, nullptr);
    for (const auto& service : group.services())
        for (const auto& label : missing_ports(service, labels))
            warnings.push_back(fmt::format(
                "group \"{0}\": service \"{1}\" uses port \"{2}\", which no network block defines. "
                "It cannot be registered: correct the name, or add port \"{2}\" {{}} to a network block",
                group.name(), service.name(), label));
}

Findings check_services(const TaskGroup& group) {
    Findings findings;
    std::set<std::string> seen;
    std::set<std::string> providers;
    auto check = [&](const Service& service, const Task* of_task) {
        providers.insert(service.provider());
        // Each task may have the same service; a '/' is in no task's name.
        const std::string owner = of_task ? of_task->name() : "/";
        if (!seen.insert(fmt::format("{}+{}+{}", owner, service.name(), service.port_label())).second)
            findings.add("Services are not unique: name \"{}\" with port \"{}\" is used twice",
                         service.name(), service.port_label());
        findings.nest(fmt::format("Service {} validation failed", service.name()),
                      check_service(service, of_task != nullptr));
    };
    for (const auto& service : group.services()) {
        check(service, nullptr);
        bool known = service.task_name().empty();
        for (const auto& task : group.tasks()) known = known || task.name() == service.task_name();
        if (!known)
            findings.add("Service {} refers to task \"{}\", which the group does not have", service.name(),
                         service.task_name());
        for (const auto& each : service.checks())
            if (each.type() == "script" && each.task_name().empty() && service.task_name().empty())
                findings.add("Check {} of service {} is a script and must name its task", each.name(),
                             service.name());
    }
    for (const auto& task : group.tasks()) {
        const auto labels = port_labels(group, &task);
        for (const auto& service : task.services()) {
            check(service, &task);
            for (const auto& label : missing_ports(service, labels))
                findings.add("Service {} of task \"{}\" uses port \"{}\", which no network block defines",
                             service.name(), task.name(), label);
        }
    }
    findings.append(check_connect(group));
    if (providers.size() > 1)
        findings.add("the group's services have different providers: use the same provider for all");
    return findings;
}

}  // namespace drover::model
