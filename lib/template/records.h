// SPDX-License-Identifier: Apache-2.0
// The structs that templates see of Nomad's, Consul's and Vault's answers, made from the JSON of their APIs.
// Only for functions_*.cpp.
#pragma once
#include <span>
#include <string_view>

#include "template/function.h"

namespace drover::templates {

inline constexpr Type kTags{
    .kind = Kind::List, .name = "dependency.ServiceTags", .element = &kText, .plain = &kTextList};

// A field of the struct: where the JSON has it ("Service.Port"), and of what type it is.
struct Field {
    std::string_view from;
    const Type* type;
};
struct Record {
    const Type& type;
    std::span<const Field> fields;  // in the order of the type's
};

// Numbers of the JSON are digits (Numbers::Digits). What is absent is the type's zero; kTags are sorted.
Value typed(const Value* json, const Type& type);
const Value* at_path(const Value& json, std::string_view path);
Value record(const Value& json, const Record& record);
Value records(const Value& json, const Record& record, const Type& list);

// What an API answered, read; nothing while it is missing. An empty answer is null.
std::optional<Value> ask_json(Call& call, const Dependency& question, const std::string& words, Wait wait);

// "tag.name@place" by a pattern with named groups, as consul-template's messages call it.
using Parts = std::map<std::string, std::string, std::less<>>;
Parts parts_of(const std::string& text, const char* pattern, std::string_view function);

}  // namespace drover::templates
