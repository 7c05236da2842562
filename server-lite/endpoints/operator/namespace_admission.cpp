// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/operator/namespace_admission.h"

#include "acl/permissions.h"
#include "base/clock.h"
#include "base/glob.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "model/status.h"
#include "server-lite/admission/run_settings.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/scheduler/quota/quota_dimension.h"

namespace drover::server {
namespace {

using NameList = google::protobuf::RepeatedPtrField<std::string>;

constexpr size_t kNamespaceBytesMax = 64u << 10;
constexpr int kLimitsMax = 256;
constexpr int64_t kMinRunTimeMaxNs = kHour * 24 * 7;
constexpr double kFairShareWeightMin = 0.001, kFairShareWeightMax = 1'000'000;

bool matches_any_glob(const NameList& patterns, const std::string& name) {
    return std::any_of(patterns.begin(), patterns.end(),
                       [&](const std::string& pattern) { return glob_matches(pattern, name); });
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
            return make_error(Code::InvalidArgument,
                              "{}: {} cannot be limited (allowed: CPU, Cores, MemoryMB, MemoryMaxMB, DiskMB, "
                              "Ports, StoredMB, Devices, Allocations)",
                              where, field->json_name());
    return {};
}

Status admit_quota_resources(model::QuotaResources& resources, std::string_view where) {
    DROVER_CHECK(check_supported_limits(resources, where));
    for (auto& device : *resources.mutable_devices()) {
        if (!device.has_count()) device.set_count(1);
        if (device.name().empty())
            return make_error(Code::InvalidArgument, "{}: a device has no name", where);
        if (device.has_config())
            return make_error(Code::InvalidArgument,
                              "{}: device {:?} has a config; expected only a name and a count", where,
                              device.name());
        if (!device.constraints().empty() || !device.affinities().empty())
            return make_error(
                Code::InvalidArgument,
                "{}: device \"{}\" has constraints or affinities; expected only a name and a count", where,
                device.name());
    }
    return {};
}

Status admit_guarantee(model::QuotaLimit& limit, std::string_view where) {
    DROVER_CHECK(admit_quota_resources(*limit.mutable_guaranteed(), where));
    const auto& guaranteed = limit.guaranteed();
    if (guaranteed.allocations() != 0 || guaranteed.memory_max_mb() != 0 || guaranteed.disk_mb() != 0 ||
        guaranteed.ports() != 0 || guaranteed.stored_mb() != 0)
        return make_error(Code::InvalidArgument, "{}: only cpu, cores, memory and devices can be guaranteed",
                          where);
    if (guaranteed.devices_size() > kLimitsMax)
        return make_error(Code::InvalidArgument, "{}: it has {} devices, expected at most {}", where,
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

Status check_isolation_name(const std::string& name) {
    if (name.empty() || parse_isolation(name)) return {};
    return make_error(Code::InvalidArgument,
                      "the isolation level is {:?}, expected privileged, baseline or restricted", name);
}

Status admit_namespace(const State& state, model::Namespace& one) {
    DROVER_CHECK(check_name("namespace", one.name()));
    DROVER_CHECK(check_description(one.description()));
    const auto refuse = [&](std::string_view why) {
        return make_error(Code::InvalidArgument, "namespace \"{}\": {}", one.name(), why);
    };
    if (const double weight = one.fair_share_weight();
        one.has_fair_share_weight() && !(weight >= kFairShareWeightMin && weight <= kFairShareWeightMax))
        return refuse(fmt::format("the fair-share weight is {}, but must be from {} to {}", weight,
                                  kFairShareWeightMin, kFairShareWeightMax));
    if (const auto known = check_isolation_name(one.isolation()); !known)
        return refuse(known.error().message());
    if (one.max_priority() < 0)
        return refuse(fmt::format("the maximum priority is {}, expected 1 or more", one.max_priority()));
    const auto stored = state.namespaces.get(one.name());
    if (one.isolation().empty())
        one.set_isolation(stored ? stored->isolation() : state.config().default_isolation());
    if (one.max_priority() == 0 && stored) one.set_max_priority(stored->max_priority());
    if (const auto valid = admission::validate_run_settings(one.runs()); !valid)
        return refuse("runs: " + valid.error().message());
    if (!one.has_runs() && stored) *one.mutable_runs() = stored->runs();
    if (one.runs().ByteSizeLong() == 0) one.clear_runs();
    const auto& pools = one.node_pool_configuration();
    if (!pools.allowed().empty() && !pools.denied().empty())
        return refuse("set either allowed or denied node pools, not both");
    if (matches_any_glob(pools.denied(), pools.default_())) return refuse("its default node pool is denied");
    if (one.has_vault_configuration() || one.has_consul_configuration())
        return refuse("VaultConfiguration and ConsulConfiguration are not supported: remove them");
    if (one.ByteSizeLong() > kNamespaceBytesMax)
        return refuse(
            fmt::format("it has {} bytes, expected at most {}", one.ByteSizeLong(), kNamespaceBytesMax));
    return {};
}

Status admit_quota(model::QuotaSpec& quota) {
    DROVER_CHECK(check_name("quota", quota.name()));
    DROVER_CHECK(check_description(quota.description()));
    if (quota.limits_size() > kLimitsMax)
        return make_error(Code::InvalidArgument, "quota \"{}\" has {} limits, expected at most {}",
                          quota.name(), quota.limits_size(), kLimitsMax);
    std::set<std::string> regions;
    for (auto& limit : *quota.mutable_limits()) {
        if (limit.region().empty())
            return make_error(Code::InvalidArgument, "quota \"{}\": a limit has no region", quota.name());
        const auto where = fmt::format("quota \"{}\", region \"{}\"", quota.name(), limit.region());
        if (!regions.insert(limit.region()).second)
            return make_error(Code::InvalidArgument, "{}: found two limits, expected one", where);
        DROVER_CHECK(check_supported_limits(limit, where));
        DROVER_CHECK(admit_quota_resources(*limit.mutable_region_limit(), where));
        if (limit.has_guaranteed()) DROVER_CHECK(admit_guarantee(limit, where + ", guaranteed"));
        // A number without a unit means nanoseconds.
        if (const int64_t time = limit.min_run_time();
            time != 0 && (time < kSecond || time > kMinRunTimeMaxNs))
            return make_error(Code::InvalidArgument,
                              "{}: min_run_time is {}, expected 1s to {} with a unit, such as \"15m\"", where,
                              format_duration(time), format_duration(kMinRunTimeMaxNs));
        limit.clear_hash();
        limit.set_hash(crypto::sha256(limit.SerializeAsString()));
    }
    return {};
}

}  // namespace drover::server
