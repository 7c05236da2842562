// SPDX-License-Identifier: Apache-2.0
// See implied.h.
#include "model/implied.h"

#include <algorithm>
#include <set>

#include "base/strings.h"
#include "model/feature_level.h"
#include "proto/model/model.pb.h"

namespace drover::model {

namespace {

void imply(TaskGroup& group, const std::string& left, std::string_view operand, const std::string& right) {
    for (const auto& constraint : group.constraints())
        if (constraint.l_target() == left && constraint.operand() == operand &&
            constraint.r_target() == right)
            return;
    auto* constraint = group.add_constraints();
    constraint->set_l_target(left);
    constraint->set_operand(std::string(operand));
    constraint->set_r_target(right);
}

// Adds the constraint to the group unless `owner`, the group or one of its tasks, constrains that attribute.
template <class Owner>
void imply_default(TaskGroup& group, const Owner& owner, const std::string& left, std::string_view operand,
                   const std::string& right) {
    if (std::ranges::none_of(owner.constraints(), [&](const auto& own) { return own.l_target() == left; }))
        imply(group, left, operand, right);
}

// "default" is the cluster whose attributes have no name in them.
std::string attribute_of(std::string_view system, const std::string& cluster, std::string_view name) {
    if (cluster.empty() || cluster == "default") return fmt::format("${{attr.{}.{}}}", system, name);
    return fmt::format("${{attr.{}.{}.{}}}", system, cluster, name);
}

template <class Owner>
void imply_consul(TaskGroup& group, const Owner& owner, const std::string& cluster) {
    imply_default(group, owner, attribute_of("consul", cluster, "version"), "semver", ">= 1.8.0");
}

template <class Owner>
void imply_consul_cluster(TaskGroup& group, const Owner& owner) {
    const auto& cluster = owner.consul().cluster();
    if (!cluster.empty() && cluster != "default") imply_consul(group, owner, cluster);
    const auto& partition =
        owner.consul().partition().empty() ? group.consul().partition() : owner.consul().partition();
    if (!partition.empty()) imply(group, attribute_of("consul", cluster, "partition"), "=", partition);
}

template <class Owner>
void imply_services(TaskGroup& group, const Owner& owner) {
    for (const auto& service : owner.services()) {
        if (service.provider() == "nomad")
            imply(group, "${attr.nomad.service_discovery}", "=", "true");
        else
            imply_consul(group, owner, service.cluster());
        if (service.connect().native())
            imply(group, attribute_of("consul", service.cluster(), "connect"), "=", "true");
        else if (service.has_connect())
            imply(group, attribute_of("consul", service.cluster(), "grpc"), ">", "0");
        const auto& proxy = service.connect().sidecar_service().proxy();
        if (proxy.has_transparent_proxy() && !proxy.transparent_proxy().no_dns())
            imply(group, attribute_of("consul", service.cluster(), "dns.addr"), "is_set", "");
    }
}

void imply_signals(TaskGroup& group) {
    std::set<std::string> signals;
    for (const auto& task : group.tasks()) {
        if (!task.kill_signal().empty()) signals.insert(task.kill_signal());
        if (task.has_vault() && task.vault().change_mode() == "signal")
            signals.insert(task.vault().change_signal());
        for (const auto& tmpl : task.templates())
            if (tmpl.change_mode() == "signal") signals.insert(tmpl.change_signal());
        for (const auto& identity : task.identities())
            if (identity.change_mode() == "signal") signals.insert(identity.change_signal());
    }
    if (signals.empty()) return;
    imply(group, "${attr.os.signals}", "set_contains", join({signals.begin(), signals.end()}, ","));
}

void imply_secrets(TaskGroup& group, const Task& task) {
    for (const auto& secret : task.secrets())
        if (secret.provider() != "nomad" && secret.provider() != "vault" && !secret.provider().empty())
            imply_default(group, group,
                          fmt::format("${{attr.plugins.secrets.{}.version}}", secret.provider()), "is_set",
                          "");
}

}  // namespace

void add_implied_constraints(Job& job) {
    const auto client_level = required_level(job).client;
    for (auto& group : *job.mutable_task_groups()) {
        if (client_level > kBaseFeatureLevel)
            imply(group, "${attr.drover.feature_level}", ">=", std::to_string(client_level));
        imply_services(group, group);
        for (const auto& task : group.tasks()) {
            imply_services(group, task);
            if (task.has_vault())
                imply_default(group, group, attribute_of("vault", task.vault().cluster(), "version"),
                              "semver", ">= 0.6.1");
            if (task.has_consul())
                imply_consul_cluster(group, task);
            else
                imply_consul_cluster(group, group);
            imply_secrets(group, task);
            if (!task.identities().empty()) imply(group, "${attr.nomad.version}", "semver", ">= 1.7.0-a");
            const auto& numa = task.resources().numa().affinity();
            if (!numa.empty() && numa != "none") {
                imply(group, "${attr.nomad.version}", "semver", ">= 1.7.0-dev");
                imply(group, "${attr.kernel.name}", "=", "linux");
            }
        }
        for (const auto& network : group.networks()) {
            if (network.mode() != "bridge") continue;
            for (auto plugin : {"bridge", "firewall", "host-local", "loopback", "portmap"})
                imply_default(group, group, fmt::format("${{attr.plugins.cni.version.{}}}", plugin), "semver",
                              ">= 0.4.0");
        }
        imply_signals(group);
    }
}

}  // namespace drover::model
