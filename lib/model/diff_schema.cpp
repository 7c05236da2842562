// SPDX-License-Identifier: Apache-2.0
#include "model/diff_schema.h"

#include <algorithm>
#include <map>
#include <set>

#include "proto/model/options.pb.h"

namespace drover::model {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using Names = std::map<std::string_view, std::set<std::string_view>>;

const Names& skipped() {
    static const Names table{
        {"Job",
         {"id", "status", "status_description", "version", "stable", "create_index", "modify_index",
          "job_modify_index", "update", "submit_time", "nomad_token_id", "submitter", "owner_identity",
          "run_number", "private_environment", "version_tag", "reschedule", "migrate", "task_groups"}},
        {"TaskGroup", {"name", "tasks"}},
        {"Task", {"name", "restart_policy"}},
        {"UpdateStrategy", {"stagger", "replaces_all"}},
        {"NetworkResource", {"device", "cidr", "ip", "mbits"}},
        {"ScalingPolicy", {"id", "namespace", "target", "create_index", "modify_index"}},
    };
    return table;
}

}  // namespace

const char* diff_item_key(const Descriptor* type) {
    static const std::map<std::string_view, const char*> table{
        {"Service", "name"},         {"ServiceCheck", "name"}, {"Template", "dest_path"},
        {"Action", "name"},          {"Secret", "name"},       {"WorkloadIdentity", "name"},
        {"RequestedDevice", "name"}, {"GangPolicy", "name"}};
    const auto found = table.find(type->name());
    return found == table.end() ? nullptr : found->second;
}

std::string diff_block_name(const FieldDescriptor* field, const Descriptor* type) {
    static const std::map<std::string_view, const char*> by_field{
        {"NetworkResource.reserved_ports", "Static Port"},
        {"NetworkResource.dynamic_ports", "Dynamic Port"},
        {"Job.gangs", "Gang"},
        {"Job.dependencies", "Dependency"},
        {"Service.connect", "ConsulConnect"},
        {"ConsulSidecarService.proxy", "ConsulProxy"},
        {"ConsulProxy.upstreams", "ConsulUpstreams"},
        {"TaskGroup.volumes", "Volume"}};
    static const std::map<std::string_view, const char*> by_type{
        {"Constraint", "Constraint"}, {"Affinity", "Affinity"},         {"Spread", "Spread"},
        {"Service", "Service"},       {"ServiceCheck", "Check"},        {"Template", "Template"},
        {"TaskArtifact", "Artifact"}, {"NetworkResource", "Network"},   {"RequestedDevice", "Device"},
        {"Action", "Action"},         {"WorkloadIdentity", "Identity"}, {"VolumeMount", "VolumeMount"},
        {"Secret", "Secret"},         {"ScalingPolicy", "Scaling"},     {"SpreadTarget", "SpreadTarget"}};
    auto named = by_field.find(field->containing_type()->name() + "." + field->name());
    if (named != by_field.end()) return named->second;
    auto typed = by_type.find(type->name());
    return typed != by_type.end() ? typed->second : field->json_name();
}

std::vector<const FieldDescriptor*> diff_field_order(const Descriptor* type) {
    static const std::map<std::string_view, std::vector<const char*>> table{
        {"TaskGroup",
         {"constraints", "affinities", "spreads", "restart_policy", "disconnect", "migrate",
          "reschedule_policy", "ephemeral_disk", "consul", "update", "networks", "services", "volumes"}},
        {"Task",
         {"constraints", "affinities", "config", "resources", "log_config", "dispatch_payload", "artifacts",
          "services"}}};
    std::vector<const FieldDescriptor*> out;
    if (auto found = table.find(type->name()); found != table.end())
        for (const char* name : found->second) out.push_back(type->FindFieldByName(name));
    for (int i = 0; i < type->field_count(); i++)
        if (std::find(out.begin(), out.end(), type->field(i)) == out.end()) out.push_back(type->field(i));
    return out;
}

bool diff_ignores(const FieldDescriptor* field) {
    if (field->options().GetExtension(as_json).only() == VIEW_API) return true;
    auto found = skipped().find(field->containing_type()->name());
    return found != skipped().end() && found->second.contains(field->name());
}

}  // namespace drover::model
