// SPDX-License-Identifier: Apache-2.0
// Finds the keys that a configuration sets although proto/agent/config.proto marks them as unsupported.
#include <google/protobuf/util/message_differencer.h>

#include "jobspec/agent_config.h"
#include "jobspec/client_options.h"
#include "proto/agent/config.pb.h"

namespace drover::jobspec {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// `parent` is the field of the enclosing block, or null at the top level.
bool is_unsupported(const FieldDescriptor* field, const FieldDescriptor* parent) {
    if (field->options().GetExtension(agentconfig::unsupported)) return true;
    if (parent == nullptr) return false;
    const auto& keys = parent->options().GetRepeatedExtension(agentconfig::unsupported_key);
    return std::find(keys.begin(), keys.end(), field->name()) != keys.end();
}

// `false` and nothing said are the same.
bool same(const Message& a, const Message& b, const FieldDescriptor* field) {
    google::protobuf::util::MessageDifferencer differencer;
    differencer.set_message_field_comparison(google::protobuf::util::MessageDifferencer::EQUIVALENT);
    return differencer.CompareWithFields(a, b, {field}, {field});
}

void find_idle(const Message& config, const Message& usual, const FieldDescriptor* parent,
               const std::string& prefix, std::vector<std::string>& idle) {
    const auto* type = config.GetDescriptor();
    const auto* reflection = config.GetReflection();
    for (int i = 0; i < type->field_count(); ++i) {
        const FieldDescriptor* field = type->field(i);
        const std::string path = prefix + field->name();
        const bool block = field->options().GetExtension(model::hcl).kind() == model::HCL_BLOCK;
        if (is_unsupported(field, parent)) {
            if (!same(config, usual, field)) idle.push_back(path);
        } else if (block && field->is_repeated()) {
            const auto& empty = *reflection->GetMessageFactory()->GetPrototype(field->message_type());
            for (int k = 0; k < reflection->FieldSize(config, field); ++k)
                find_idle(reflection->GetRepeatedMessage(config, field, k), empty, field, path + ".", idle);
        } else if (block) {
            find_idle(reflection->GetMessage(config, field), reflection->GetMessage(usual, field), field,
                      path + ".", idle);
        }
    }
}

}  // namespace

std::vector<std::string> idle_keys(const agentconfig::AgentConfig& config, bool dev) {
    std::vector<std::string> idle;
    find_idle(config, dev ? dev_agent_config() : default_agent_config(), nullptr, "", idle);
    // Here `false` is not the default: Consul is used anyway.
    for (const auto& consul : config.consul())
        if (consul.has_enabled() && !consul.enabled()) idle.emplace_back("consul.enabled");
    const size_t blocks = idle.size();
    for (const auto& [option, value] : config.client().options())
        if (!is_supported_option(option)) idle.push_back("client.options." + option);
    std::sort(idle.begin() + static_cast<std::ptrdiff_t>(blocks), idle.end());
    return idle;
}

}  // namespace drover::jobspec
