// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/secret_values.h"

#include <algorithm>

#include "base/strings.h"
#include "model/json/json.h"
#include "proto/model/value.pb.h"

namespace drover::agent {
namespace {

const model::Value& json_member(const model::Value& object, const char* name) {
    const auto& fields = object.map_value().fields();
    const auto found = fields.find(name);
    return found == fields.end() ? model::Value::default_instance() : found->second;
}

void collect_scalars(const model::Value& value, std::vector<std::string>& out) {
    if (!value.string_value().empty()) out.push_back(value.string_value());
    if (value.has_int_value() || value.has_double_value()) out.push_back(model::json::encode_value(value));
    for (const auto& item : value.list_value().values()) collect_scalars(item, out);
    for (const auto& [name, item] : value.map_value().fields()) collect_scalars(item, out);
}

}  // namespace

std::vector<std::string> secret_values(const templates::Dependency& question,
                                       const templates::DependencyData& answer) {
    using Kind = templates::Dependency::Kind;
    const bool vault = question.kind == Kind::VaultSecret || question.kind == Kind::VaultCertificate;
    const bool secret = vault || question.kind == Kind::Variable || question.kind == Kind::ConsulCaLeaf;
    if (!secret || answer.state != templates::DependencyData::State::Present) return {};
    const auto json = model::json::parse_value(answer.text);
    if (!json) return {};
    std::vector<std::string> values;
    if (vault) {
        const auto& data = json_member(*json, "data");
        const auto& inner = json_member(data, "data");
        const bool versioned = inner.has_map_value() && json_member(data, "metadata").has_map_value();
        collect_scalars(versioned ? inner : data, values);
        for (const auto* part : {"auth", "wrap_info"})
            for (const auto* name : {"client_token", "token", "accessor"})
                collect_scalars(json_member(json_member(*json, part), name), values);
    } else {
        collect_scalars(json_member(*json, question.kind == Kind::Variable ? "Items" : "PrivateKeyPEM"),
                        values);
    }
    std::ranges::sort(values);
    return values;
}

std::string secret_source(const templates::Dependency& question) {
    return fmt::format("{}/{}@{} {}", static_cast<int>(question.kind), question.name, question.place,
                       join(question.parameters, " "));
}

}  // namespace drover::agent
