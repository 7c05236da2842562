// SPDX-License-Identifier: Apache-2.0
// Reading what somebody else wrote as JSON: a key that is absent or of another kind is an empty value, never
// an error.
#pragma once
#include <map>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

namespace drover::drivers {

inline const nlohmann::json* find(const nlohmann::json& in, const char* key) {
    if (!in.is_object()) return nullptr;
    auto found = in.find(key);
    return found == in.end() ? nullptr : &*found;
}
inline const nlohmann::json* find(const nlohmann::json& in, const char* key, const char* inner) {
    const nlohmann::json* outer = find(in, key);
    return outer ? find(*outer, inner) : nullptr;
}
template <class... Keys>
std::string text_at(const nlohmann::json& in, Keys... keys) {
    const nlohmann::json* value = find(in, keys...);
    return value && value->is_string() ? value->template get<std::string>() : std::string();
}
template <class... Keys>
std::vector<std::string> strings_at(const nlohmann::json& in, Keys... keys) {
    std::vector<std::string> out;
    if (const nlohmann::json* value = find(in, keys...))
        for (const nlohmann::json& item : *value)  // a single string counts as a list of one
            if (item.is_string()) out.push_back(item.get<std::string>());
    return out;
}
inline int64_t int_at(const nlohmann::json& in, const char* key) {
    const nlohmann::json* value = find(in, key);
    return value && value->is_number() ? value->get<int64_t>() : 0;
}
inline bool bool_at(const nlohmann::json& in, const char* key) {
    const nlohmann::json* value = find(in, key);
    return value && value->is_boolean() && value->get<bool>();
}
inline std::map<std::string, std::string> map_at(const nlohmann::json& in, const char* key) {
    std::map<std::string, std::string> out;
    const nlohmann::json* value = find(in, key);
    if (!value || !value->is_object()) return out;
    for (const auto& [name, item] : value->items())
        if (item.is_string()) out.emplace(name, item.get<std::string>());
    return out;
}

// Serializes without throwing on invalid UTF-8.
inline std::string json_text(const nlohmann::json& value) {
    return value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace drover::drivers
