// SPDX-License-Identifier: Apache-2.0
#include "base/json.h"

#include "base/json_shape.h"

namespace drover {

nlohmann::json try_parse_json(std::string_view text) {
    return try_parse_json(text, nullptr);
}

nlohmann::json try_parse_json(std::string_view text, const nlohmann::json::parser_callback_t& keep) {
    if (!within_json_limits(text)) return nlohmann::json::value_t::discarded;
    return nlohmann::json::parse(text, keep, /*allow_exceptions=*/false);
}

nlohmann::json parse_json_or_throw(std::string_view text) {
    if (!within_json_limits(text))
        throw nlohmann::json::other_error::create(0, "the JSON has too many levels or elements", nullptr);
    return nlohmann::json::parse(text);
}

std::string dump_json(const nlohmann::json& value, JsonFormat format) {
    return value.dump(format.indent, ' ', format.ascii, nlohmann::json::error_handler_t::replace);
}

std::string dump_json_or_throw(const nlohmann::json& value, JsonFormat format) {
    return value.dump(format.indent, ' ', format.ascii);
}

const nlohmann::json* member_at(const nlohmann::json& in, const char* key, const char* inner) {
    if (!in.is_object()) return nullptr;
    const auto found = in.find(key);
    if (found == in.end()) return nullptr;
    return inner ? member_at(*found, inner) : &*found;
}

std::string text_at(const nlohmann::json& in, const char* key, const char* inner) {
    const auto* value = member_at(in, key, inner);
    return value && value->is_string() ? value->get<std::string>() : std::string();
}

int64_t int_at(const nlohmann::json& in, const char* key) {
    const auto* value = member_at(in, key);
    return value && value->is_number() ? value->get<int64_t>() : 0;
}

bool bool_at(const nlohmann::json& in, const char* key) {
    const auto* value = member_at(in, key);
    return value && value->is_boolean() && value->get<bool>();
}

std::vector<std::string> strings_at(const nlohmann::json& in, const char* key, const char* inner) {
    std::vector<std::string> out;
    if (const auto* value = member_at(in, key, inner))
        for (const auto& item : *value)
            if (item.is_string()) out.push_back(item.get<std::string>());
    return out;
}

std::map<std::string, std::string> map_at(const nlohmann::json& in, const char* key) {
    std::map<std::string, std::string> out;
    const auto* value = member_at(in, key);
    if (!value || !value->is_object()) return out;
    for (const auto& [name, item] : value->items())
        if (item.is_string()) out.emplace(name, item.get<std::string>());
    return out;
}

}  // namespace drover
