// SPDX-License-Identifier: Apache-2.0
#include "acl/policy_parser.h"

#include <algorithm>

#include <google/protobuf/descriptor.h>

#include "acl/capabilities.h"
#include "base/strings.h"
#include "hcl/parser.h"
#include "jobspec/decode.h"
#include "proto/model/access.pb.h"

namespace drover::acl {
namespace {

using google::protobuf::Message;

constexpr size_t kNameMax = 128;

struct Kind {
    std::string_view block;
    Scope scope;
    // The characters that a rule's name may contain besides letters and digits. If empty, any name is
    // accepted.
    std::string_view name_characters;
};
constexpr Kind kKinds[] = {
    {"namespace", Scope::Namespace, "-*"},
    {"node_pool", Scope::NodePool, "-_*"},
    {"host_volume", Scope::HostVolume, "-*"},
    {"agent", Scope::Agent, ""},
    {"node", Scope::Node, ""},
    {"operator", Scope::Operator, ""},
    {"quota", Scope::Quota, ""},
    {"plugin", Scope::Plugin, ""},
    {"sentinel", Scope::Sentinel, ""},
    {"path", Scope::Variables, ""},
};

// Returns the policy levels that the parser accepts for a scope. Some of them grant nothing in that scope,
// and are accepted only because existing policies use them.
std::vector<std::string> accepted_levels(Scope scope) {
    if (scope == Scope::Plugin) return {"deny", "list", "read", "write"};
    return {"deny", "read", "write", "scale"};
}

// Reports an error, with a suggestion, if `name` is not in `known`.
void check_known(const std::string& name, std::string_view what, std::vector<std::string> known,
                 const hcl::Range& range, hcl::Diagnostics& diagnostics) {
    if (std::find(known.begin(), known.end(), name) != known.end()) return;
    const auto suggestion = closest(name, known);
    std::sort(known.begin(), known.end());
    diagnostics.error(
        fmt::format("Invalid {}", what),
        fmt::format("\"{}\" is unknown.{} Expected one of: {}.", name,
                    suggestion ? fmt::format(" Did you mean \"{}\"?", *suggestion) : "", join(known, ", ")),
        range);
}

void check_name(const Kind& kind, const hcl::Block& block, hcl::Diagnostics& diagnostics) {
    const auto& name = block.labels.at(0);
    const auto fits = [&](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
               kind.name_characters.find(c) != std::string_view::npos;
    };
    if (!name.empty() && name.size() <= kNameMax && std::all_of(name.begin(), name.end(), fits)) return;
    diagnostics.error(fmt::format("Invalid {} name", kind.block),
                      fmt::format("Expected 1 to {} letters, digits or characters from \"{}\".", kNameMax,
                                  kind.name_characters),
                      block.def_range);
}

void check_path(const hcl::Block& block, hcl::Diagnostics& diagnostics) {
    const auto& path = block.labels.at(0);
    if (path.empty() || path[0] == '/')
        diagnostics.error("Invalid variable path", "The path must not be empty or begin with a slash.",
                          block.def_range);
}

// Decodes one rule and validates its label, level and capabilities.
void read_rule(const hcl::Block& block, const hcl::EvalContext& context, Message& message,
               hcl::Diagnostics& diagnostics, const jobspec::DecodeOptions& inner) {
    jobspec::decode_block(block, context, message, diagnostics, inner);
    const auto* kind = std::find_if(std::begin(kKinds), std::end(kKinds),
                                    [&](const Kind& row) { return row.block == block.type; });
    DROVER_ASSERT(kind != std::end(kKinds));
    if (!block.labels.empty()) {
        if (kind->scope == Scope::Variables)
            check_path(block, diagnostics);
        else if (!kind->name_characters.empty())
            check_name(*kind, block, diagnostics);
    }
    hcl::Diagnostics reported;  // discarded: decode_block() has already reported the same errors
    const auto* reflection = message.GetReflection();
    for (const auto& attribute : block.body->everything(reported).attributes) {
        const auto* field = message.GetDescriptor()->FindFieldByName(attribute.name);
        if (!field || field->cpp_type() != google::protobuf::FieldDescriptor::CPPTYPE_STRING) continue;
        if (attribute.name == "policy")
            check_known(reflection->GetString(message, field), "policy", accepted_levels(kind->scope),
                        attribute.range, diagnostics);
        if (attribute.name != "capabilities") continue;
        auto known = capability_names(kind->scope);
        known.emplace_back("deny");
        for (int i = 0; i < reflection->FieldSize(message, field); ++i)
            check_known(reflection->GetRepeatedString(message, field, i), "capability", known,
                        attribute.range, diagnostics);
    }
}

}  // namespace

Result<model::PolicyRules> parse_policy(const std::string& text, const std::string& name) {
    if (text.size() > kPolicyBytesMax)
        return Error(Code::InvalidArgument,
                     fmt::format("{}: policy too large: expected at most {} bytes, found {}", name,
                                 kPolicyBytesMax, text.size()));
    hcl::Diagnostics diagnostics;
    const auto file = hcl::parse_hcl1(text, name, diagnostics);
    if (diagnostics.has_errors()) return diagnostics.status().error();

    jobspec::DecodeOptions path_options, options;
    const auto hook = [](const jobspec::DecodeOptions& inner) {
        return [&inner](const hcl::Block& block, const hcl::EvalContext& context, Message& message,
                        hcl::Diagnostics& reported) { read_rule(block, context, message, reported, inner); };
    };
    static const jobspec::DecodeOptions kPlain;
    path_options.hooks["drover.model.VariablesPathPolicy"] = hook(kPlain);
    for (const char* type : {"NamespacePolicy", "NamedPolicy", "LevelPolicy", "OperatorPolicy"})
        options.hooks[fmt::format("drover.model.{}", type)] = hook(path_options);
    hcl::EvalContext context;
    context.variables_allowed = false;
    model::PolicyRules rules;
    jobspec::decode_body(*file.body, context, rules, diagnostics, options);
    if (diagnostics.has_errors()) return diagnostics.status().error();
    return rules;
}

}  // namespace drover::acl
