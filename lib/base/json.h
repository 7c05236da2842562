// SPDX-License-Identifier: Apache-2.0
// Parsing, serializing and reading untyped JSON. These functions keep nlohmann's parser and serializer, which
// are slow to compile, in one translation unit. For protobuf messages, see model/json/json.h.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json.hpp>

namespace drover {

// For invalid JSON, the result's is_discarded() is true. Values for which `keep` returns false are omitted.
nlohmann::json try_parse_json(std::string_view text);
nlohmann::json try_parse_json(std::string_view text, const nlohmann::json::parser_callback_t& keep);
// Throws nlohmann::json::exception for invalid JSON.
nlohmann::json parse_json_or_throw(std::string_view text);

struct JsonFormat {
    int indent = -1;     // spaces per level; -1 for a single line
    bool ascii = false;  // whether to escape non-ASCII characters
};
// Replaces invalid UTF-8 with U+FFFD.
std::string dump_json(const nlohmann::json& value, JsonFormat format = {});
// Throws nlohmann::json::exception for invalid UTF-8.
std::string dump_json_or_throw(const nlohmann::json& value, JsonFormat format = {});

// Returns in[key], or in[key][inner] if `inner` is given. Returns null if there is no such member.
const nlohmann::json* member_at(const nlohmann::json& in, const char* key, const char* inner = nullptr);

// A member that is absent or has another type reads as empty, zero or false.
std::string text_at(const nlohmann::json& in, const char* key, const char* inner = nullptr);
int64_t int_at(const nlohmann::json& in, const char* key);
bool bool_at(const nlohmann::json& in, const char* key);
// These skip elements that are not strings. For strings_at(), a single string counts as a list of one.
std::vector<std::string> strings_at(const nlohmann::json& in, const char* key, const char* inner = nullptr);
std::map<std::string, std::string> map_at(const nlohmann::json& in, const char* key);

}  // namespace drover
