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
    std::string_view name_characters;  // besides letters and digits; empty: it has no name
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

// Each level is accepted where it means something, and `scale` in all but plugins, since policies have it
// there.
std::vector<std::string> accepted_levels(Scope scope) {
    if (scope == Scope::Plugin) return {"deny", "list", "read", "write"};
    return {"deny", "read", "write", "scale"};
}

// Says what is wrong with a word, and what would be right.
void check_word(const std::string& word, std::string_view what, std::vector<std::string> known,
                const hcl::Range& place, hcl::Diagnostics& diagnostics) {
    if (std::find(known.begin(), known.end(), word) != known.end()) return;
    const auto meant = closest(word, known);
    std::sort(known.begin(), known.end());
    diagnostics.error(
        fmt::format("Invalid {}", what),
        fmt::format("\"{}\" is none.{} Known are: {}.", word,
                    meant ? fmt::format(" Did you mean \"{}\"?", *meant) : "", join(known, ", ")),
        place);
}

void check_name(const Kind& kind, const hcl::Block& block, hcl::Diagnostics& diagnostics) {
    const auto& name = block.labels.at(0);
    const auto fits = [&](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
               kind.name_characters.find(c) != std::string_view::npos;
    };
    if (!name.empty() && name.size() <= kNameMax && std::all_of(name.begin(), name.end(), fits)) return;
    diagnostics.error(fmt::format("Invalid name of a {}", kind.block),
                      fmt::format("A name has 1 to {} letters, digits and characters of \"{}\".", kNameMax,
                                  kind.name_characters),
                      block.def_range);
}

void check_path(const hcl::Block& block, hcl::Diagnostics& diagnostics) {
    const auto& path = block.labels.at(0);
    if (path.empty() || path[0] == '/')
        diagnostics.error("Invalid path of variables", "A path is not empty and does not begin with a slash.",
                          block.def_range);
}

// Decodes a rule as its schema says, and checks what only access control knows.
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
    hcl::Diagnostics said;  // by decode_block()
    const auto* reflection = message.GetReflection();
    for (const auto& attribute : block.body->everything(said).attributes) {
        const auto* field = message.GetDescriptor()->FindFieldByName(attribute.name);
        if (!field || field->cpp_type() != google::protobuf::FieldDescriptor::CPPTYPE_STRING) continue;
        if (attribute.name == "policy")
            check_word(reflection->GetString(message, field), "policy", accepted_levels(kind->scope),
                       attribute.range, diagnostics);
        if (attribute.name != "capabilities") continue;
        auto known = capability_names(kind->scope);
        known.emplace_back("deny");
        for (int i = 0; i < reflection->FieldSize(message, field); ++i)
            check_word(reflection->GetRepeatedString(message, field, i), "capability", known, attribute.range,
                       diagnostics);
    }
}

}  // namespace

Result<model::PolicyRules> parse_policy(const std::string& text, const std::string& name) {
    if (text.size() > kPolicyBytesMax)
        return Error(Code::InvalidArgument, fmt::format("{}: a policy has at most {} bytes, this one {}",
                                                        name, kPolicyBytesMax, text.size()));
    hcl::Diagnostics diagnostics;
    const auto file = hcl::parse_hcl1(text, name, diagnostics);
    if (diagnostics.has_errors()) return diagnostics.status().error();

    jobspec::DecodeOptions of_paths, options;
    const auto hook = [](const jobspec::DecodeOptions& inner) {
        return [&inner](const hcl::Block& block, const hcl::EvalContext& context, Message& message,
                        hcl::Diagnostics& said) { read_rule(block, context, message, said, inner); };
    };
    static const jobspec::DecodeOptions kPlain;
    of_paths.hooks["drover.model.VariablesPathPolicy"] = hook(kPlain);
    for (const char* type : {"NamespacePolicy", "NamedPolicy", "LevelPolicy", "OperatorPolicy"})
        options.hooks[fmt::format("drover.model.{}", type)] = hook(of_paths);
    hcl::EvalContext context;
    context.variables_allowed = false;
    model::PolicyRules rules;
    jobspec::decode_body(*file.body, context, rules, diagnostics, options);
    if (diagnostics.has_errors()) return diagnostics.status().error();
    return rules;
}

}  // namespace drover::acl
