// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/operator/namespace_admission.h"

#include "acl/permissions.h"
#include "base/glob.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "model/image_tasks.h"
#include "model/status.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/scheduler/quota_dimension.h"

namespace drover::server {
namespace {

using NameList = google::protobuf::RepeatedPtrField<std::string>;

constexpr size_t kNamespaceBytesMax = 64u << 10;
constexpr int kLimitsMax = 256;
constexpr double kFairShareWeightMin = 0.001, kFairShareWeightMax = 1'000'000;

bool contains_name(const NameList& names, const std::string& name) {
    return std::find(names.begin(), names.end(), name) != names.end();
}

std::string join_names(const NameList& names) {
    return join({names.begin(), names.end()}, ", ");
}

// Fails if `used` is in `disabled`, or is missing from a non-empty `enabled`. `what` names the setting in the
// error, for example "task driver".
Status check_allowed(const model::Job& job, std::string_view what, const std::string& used,
                     const NameList& enabled, const NameList& disabled) {
    if ((enabled.empty() || contains_name(enabled, used)) && !contains_name(disabled, used)) return {};
    std::string allowed = enabled.empty() ? "all" : join_names(enabled);
    if (!disabled.empty()) allowed += " but " + join_names(disabled);
    return make_error(Code::InvalidArgument,
                      "job \"{}\": used {} \"{}\" is not allowed in namespace \"{}\"; allowed: {}", job.id(),
                      what, used, job.namespace_(), allowed);
}

bool matches_any_glob(const NameList& patterns, const std::string& name) {
    return std::any_of(patterns.begin(), patterns.end(),
                       [&](const std::string& pattern) { return glob_matches(pattern, name); });
}

Status check_pool(const model::Job& job, const model::NamespaceNodePoolConfiguration& pools) {
    const auto& pool = job.node_pool();
    const std::string first =
        pools.default_().empty() ? std::string(model::kNodePoolDefault) : pools.default_();
    // If any pool is denied, deny the "all" pool too, because it includes that pool's nodes.
    const bool denied =
        matches_any_glob(pools.denied(), pool) || (pool == model::kNodePoolAll && !pools.denied().empty());
    if (pool == first || (!denied && (pools.allowed().empty() || matches_any_glob(pools.allowed(), pool))))
        return {};
    std::string allowed = first;
    if (!pools.allowed().empty()) allowed += ", " + join_names(pools.allowed());
    if (!pools.denied().empty()) allowed = "each one but " + join_names(pools.denied());
    return make_error(Code::InvalidArgument,
                      "job \"{}\": node pool \"{}\" is not allowed in namespace \"{}\"; allowed: {}",
                      job.id(), pool, job.namespace_(), allowed);
}

// Treats zero values as unset, because API clients send them for fields that they do not use.
bool is_set(const model::Value& value) {
    const auto any = [](const auto& values) { return std::any_of(values.begin(), values.end(), is_set); };
    switch (value.kind_case()) {
        case model::Value::kBoolValue:
            return value.bool_value();
        case model::Value::kIntValue:
            return value.int_value() != 0;
        case model::Value::kListValue:
            return any(value.list_value().values());
        case model::Value::kMapValue:
            return std::any_of(value.map_value().fields().begin(), value.map_value().fields().end(),
                               [](const auto& field) { return is_set(field.second); });
        case model::Value::kNullValue:
        case model::Value::KIND_NOT_SET:
            return false;
        default:
            return true;
    }
}

// Fails if an unsupported quota limit is set. Such limits are recognized by their field type, model::Value.
Status check_supported_limits(const google::protobuf::Message& limits, std::string_view where) {
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    limits.GetReflection()->ListFields(limits, &fields);
    for (const auto* field : fields)
        if (field->message_type() == model::Value::descriptor() &&
            is_set(static_cast<const model::Value&>(limits.GetReflection()->GetMessage(limits, field))))
            return make_error(
                Code::InvalidArgument,
                "{}: {} cannot be limited; CPU, Cores, MemoryMB, MemoryMaxMB, Devices and Allocations can",
                where, field->json_name());
    return {};
}

Status admit_quota_resources(model::QuotaResources& resources, std::string_view where) {
    DROVER_CHECK(check_supported_limits(resources, where));
    for (auto& device : *resources.mutable_devices()) {
        if (!device.has_count()) device.set_count(1);
        if (device.name().empty())
            return make_error(Code::InvalidArgument, "{}: a device has no name", where);
        if (!device.constraints().empty() || !device.affinities().empty())
            return make_error(
                Code::InvalidArgument,
                "{}: device \"{}\" has constraints or affinities; a name and a count are expected", where,
                device.name());
    }
    return {};
}

Status admit_guarantee(model::QuotaLimit& limit, std::string_view where) {
    DROVER_CHECK(admit_quota_resources(*limit.mutable_guaranteed(), where));
    const auto& guaranteed = limit.guaranteed();
    if (guaranteed.allocations() != 0 || guaranteed.memory_max_mb() != 0)
        return make_error(Code::InvalidArgument, "{}: only cpu, cores, memory and devices can be guaranteed",
                          where);
    if (guaranteed.devices_size() > kLimitsMax)
        return make_error(Code::InvalidArgument, "{}: it has {} devices, at most {} are allowed", where,
                          guaranteed.devices_size(), kLimitsMax);
    const auto ceilings = dimensions_of(limit.region_limit());
    for (const auto& one : dimensions_of(guaranteed)) {
        if (one.amount == 0)
            return make_error(Code::InvalidArgument, "{}: {} must be positive; omit it to guarantee none",
                              where, one.name);
        if (one.device && (!one.device->memory().empty() || !one.device->otherwise().empty()))
            return make_error(Code::InvalidArgument, "{}: device {:?} takes only a count", where, one.name);
        for (const auto& ceiling : ceilings)
            if (ceiling.name == one.name && one.amount > ceiling.amount)
                return make_error(Code::InvalidArgument, "{}: {} is {}, but must not exceed the limit of {}",
                                  where, one.name, one.text(one.amount), ceiling.text(ceiling.amount));
    }
    return {};
}

}  // namespace

Status admit_namespace(const model::Namespace& one) {
    DROVER_CHECK(check_name("namespace", one.name()));
    DROVER_CHECK(check_description(one.description()));
    const auto refuse = [&](std::string_view why) {
        return make_error(Code::InvalidArgument, "namespace \"{}\": {}", one.name(), why);
    };
    if (const double weight = one.fair_share_weight();
        one.has_fair_share_weight() && !(weight >= kFairShareWeightMin && weight <= kFairShareWeightMax))
        return refuse(fmt::format("the fair-share weight is {}, but must be from {} to {}", weight,
                                  kFairShareWeightMin, kFairShareWeightMax));
    const auto& pools = one.node_pool_configuration();
    if (!pools.allowed().empty() && !pools.denied().empty())
        return refuse("node pools are either allowed or denied: one of the two lists must be empty");
    if (matches_any_glob(pools.denied(), pools.default_())) return refuse("its default node pool is denied");
    if (one.has_vault_configuration() || one.has_consul_configuration())
        return refuse("VaultConfiguration and ConsulConfiguration are not supported: remove them");
    if (one.ByteSizeLong() > kNamespaceBytesMax)
        return refuse(
            fmt::format("it has {} bytes, at most {} are allowed", one.ByteSizeLong(), kNamespaceBytesMax));
    return {};
}

Status admit_quota(model::QuotaSpec& quota) {
    DROVER_CHECK(check_name("quota", quota.name()));
    DROVER_CHECK(check_description(quota.description()));
    if (quota.limits_size() > kLimitsMax)
        return make_error(Code::InvalidArgument, "quota \"{}\" has {} limits, at most {} are allowed",
                          quota.name(), quota.limits_size(), kLimitsMax);
    std::set<std::string> regions;
    for (auto& limit : *quota.mutable_limits()) {
        if (limit.region().empty())
            return make_error(Code::InvalidArgument, "quota \"{}\": a limit has no region", quota.name());
        const auto where = fmt::format("quota \"{}\", region \"{}\"", quota.name(), limit.region());
        if (!regions.insert(limit.region()).second)
            return make_error(Code::InvalidArgument, "{}: it has two limits, one is expected", where);
        DROVER_CHECK(check_supported_limits(limit, where));
        DROVER_CHECK(admit_quota_resources(*limit.mutable_region_limit(), where));
        if (limit.has_guaranteed()) DROVER_CHECK(admit_guarantee(limit, where + ", guaranteed"));
        limit.clear_hash();
        limit.set_hash(crypto::sha256(limit.SerializeAsString()));
    }
    return {};
}

Status admit_to_namespace(const State& state, const model::Job& job) {
    const auto of = state.namespaces.get(job.namespace_());
    if (!of)
        return make_error(Code::InvalidArgument, "job \"{}\" is in nonexistent namespace \"{}\"", job.id(),
                          job.namespace_());
    const auto& may = of->capabilities();
    // Disabling docker disables oci, which runs the same containers, unless oci is enabled by name.
    auto disabled = may.disabled_task_drivers();
    if (contains_name(disabled, model::kDockerDriver) && !contains_name(disabled, model::kOciDriver) &&
        !contains_name(may.enabled_task_drivers(), model::kOciDriver))
        *disabled.Add() = model::kOciDriver;
    for (const auto& group : job.task_groups()) {
        for (const auto& task : group.tasks())
            DROVER_CHECK(
                check_allowed(job, "task driver", task.driver(), may.enabled_task_drivers(), disabled));
        for (const auto& network : group.networks())
            DROVER_CHECK(check_allowed(job, "group network mode",
                                       network.mode().empty() ? "host" : network.mode(),
                                       may.enabled_network_modes(), may.disabled_network_modes()));
    }
    return check_pool(job, of->node_pool_configuration());
}

}  // namespace drover::server
