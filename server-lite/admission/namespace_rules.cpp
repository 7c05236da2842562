// SPDX-License-Identifier: Apache-2.0
#include "server-lite/admission/namespace_rules.h"

#include "base/glob.h"
#include "base/strings.h"
#include "model/image_tasks.h"
#include "model/status.h"
#include "model/validate.h"
#include "server-lite/admission/limits.h"

namespace drover::server::admission {
namespace {

using NameList = google::protobuf::RepeatedPtrField<std::string>;

bool contains_name(const NameList& names, std::string_view name) {
    return std::find(names.begin(), names.end(), name) != names.end();
}

std::string join_names(const NameList& names) {
    return join({names.begin(), names.end()}, ", ");
}

bool matches_any_glob(const NameList& patterns, const std::string& name) {
    return std::ranges::any_of(patterns, [&](const auto& pattern) { return glob_matches(pattern, name); });
}

// A pair of `enabled_` and `disabled_` lists.
struct NameFilter {
    const NameList &enabled, &disabled;

    bool allows(std::string_view name) const {
        return (enabled.empty() || contains_name(enabled, name)) && !contains_name(disabled, name);
    }
    std::string refusal(const model::Job& job, std::string_view what, std::string_view used) const {
        std::string allowed = enabled.empty() ? "all" : join_names(enabled);
        if (!disabled.empty()) allowed += " but " + join_names(disabled);
        return fmt::format(R"(used {} "{}" is not allowed in namespace "{}"; allowed: {})", what, used,
                           job.namespace_(), allowed);
    }
};

std::string default_pool(const model::Namespace& ns) {
    const auto& named = ns.node_pool_configuration().default_();
    return named.empty() ? std::string(model::kNodePoolDefault) : named;
}

std::string pool_refusal(const model::Namespace& ns, const model::Job& job) {
    const auto& pools = ns.node_pool_configuration();
    std::string allowed = default_pool(ns);
    if (!pools.allowed().empty()) allowed += ", " + join_names(pools.allowed());
    if (!pools.denied().empty()) allowed = "all except " + join_names(pools.denied());
    return fmt::format(R"(node pool "{}" is not allowed in namespace "{}"; allowed: {})", job.node_pool(),
                       job.namespace_(), allowed);
}

// Returns the refused mode that the task gets in place of the one in a `network` block, or an empty string.
std::string refused_task_network(const NameFilter& modes, const model::TaskGroup& group,
                                 const model::Task& task) {
    const std::string chosen(model::container_network_mode(task));
    if (chosen.empty() && !group.networks().empty()) return "";
    const bool has_default_bridge = chosen.empty() ? model::takes_docker_config(task.driver())
                                                   : chosen == "default" || chosen == "bridge";
    // A container's own bridge gives it less access than the host's network does.
    if (has_default_bridge) return modes.allows("bridge") || modes.allows("host") ? "" : "bridge";
    if (chosen.empty()) return modes.allows("host") ? "" : "host";
    // Another container's network, or a variable, may turn out to be any mode.
    const bool is_known = chosen.find_first_of(":{") == std::string::npos;
    return modes.allows(chosen) && (is_known || modes.disabled.empty()) ? "" : chosen;
}

void add_capability_refusals(const model::Namespace& ns, const model::Job& job, const model::TaskGroup& group,
                             std::vector<std::string>& out) {
    const auto& may = ns.capabilities();
    // Disabling docker disables oci, which runs the same containers, unless oci is enabled by name.
    auto disabled = may.disabled_task_drivers();
    if (contains_name(disabled, model::kDockerDriver) && !contains_name(disabled, model::kOciDriver) &&
        !contains_name(may.enabled_task_drivers(), model::kOciDriver))
        *disabled.Add() = model::kOciDriver;
    const NameFilter drivers{may.enabled_task_drivers(), disabled};
    const NameFilter modes{may.enabled_network_modes(), may.disabled_network_modes()};
    for (const auto& task : group.tasks()) {
        if (!drivers.allows(task.driver())) out.push_back(drivers.refusal(job, "task driver", task.driver()));
        if (const auto mode = refused_task_network(modes, group, task); !mode.empty())
            out.push_back(modes.refusal(job, "task network mode", mode) +
                          fmt::format("; set the mode in the network block of group {:?}", group.name()));
    }
    for (const auto& network : group.networks())
        if (const auto mode = network.mode().empty() ? "host" : network.mode(); !modes.allows(mode))
            out.push_back(modes.refusal(job, "group network mode", mode));
}

}  // namespace

bool may_use_pool(const model::Namespace& ns, const std::string& pool) {
    const auto& pools = ns.node_pool_configuration();
    // If any pool is denied, deny the "all" pool too, because it includes that pool's nodes.
    const bool denied =
        matches_any_glob(pools.denied(), pool) || (pool == model::kNodePoolAll && !pools.denied().empty());
    return pool == default_pool(ns) ||
           (!denied && (pools.allowed().empty() || matches_any_glob(pools.allowed(), pool)));
}

std::vector<std::string> namespace_refusals(const model::Namespace& ns, const model::Job& job) {
    std::vector<std::string> out;
    for (const auto& group : job.task_groups()) {
        auto found = isolation_refusals(ns, job, group);
        if (ns.has_capabilities()) add_capability_refusals(ns, job, group, found);
        for (auto& text : found)
            if (out.size() < kViolationsMax && std::ranges::count(out, text) == 0)
                out.push_back(std::move(text));
    }
    if (!may_use_pool(ns, job.node_pool())) out.push_back(pool_refusal(ns, job));
    return out;
}

std::string replacement_refusal(const State& state, const model::Job& job, const std::string& group) {
    const auto ns = state.namespaces.get(job.namespace_());
    const auto* found = model::find_group(job, group);
    if (!ns || !found) return "";
    const auto refusals = isolation_refusals(*ns, job, *found);
    return refusals.empty() ? "" : refusals.front();
}

Status admit_to_namespace(const State& state, const model::Job& job) {
    const auto ns = state.namespaces.get(job.namespace_());
    if (!ns)
        return make_error(Code::InvalidArgument, R"(job "{}" is in nonexistent namespace "{}")", job.id(),
                          job.namespace_());
    const auto refusals = namespace_refusals(*ns, job);
    if (refusals.size() == 1)
        return make_error(Code::InvalidArgument, R"(job "{}": {})", job.id(), refusals.front());
    if (!refusals.empty())
        return make_error(Code::InvalidArgument, R"(job "{}": {})", job.id(), model::format_errors(refusals));
    if (ns->quota().empty() && ns->isolation().empty()) return {};
    return check_stored_bytes(state, job.namespace_(), job.region(), job.ByteSizeLong());
}

Status check_stored_bytes(const State& state, const std::string& ns, const std::string& region,
                          size_t bytes) {
    const auto of = state.namespaces.get(ns);
    if (!of) return {};
    int64_t limit_mb = 0;
    if (const auto quota = state.quotas.get(of->quota()))
        for (const auto& limit : quota->limits())
            if (limit.region() == region) limit_mb = limit.region_limit().stored_mb();
    const bool by_quota = limit_mb != 0;
    if (!by_quota && required_isolation(of->isolation()) == Isolation::Privileged) return {};
    if (!by_quota) limit_mb = kIsolatedStoredMb;
    const auto* own = state.stored_bytes.find(ns);
    const int64_t used = by_quota ? stored_bytes_of_quota(state, of->quota()) : own ? *own : 0;
    if ((used + static_cast<int64_t>(bytes)) >> 20 < limit_mb) return {};
    return make_error(
        Code::FailedPrecondition,
        "{} may store {} MB on the servers, has {:.1f} MB, and cannot add {} bytes: purge old jobs, "
        "delete variables, or ask an operator to raise `stored` in the namespace's quota",
        by_quota ? fmt::format("quota {:?}", of->quota()) : fmt::format("namespace {:?}", ns),
        std::max<int64_t>(0, limit_mb), static_cast<double>(used) / (1 << 20), bytes);
}

}  // namespace drover::server::admission
