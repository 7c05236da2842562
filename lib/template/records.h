// SPDX-License-Identifier: Apache-2.0
// Converts JSON responses from the cluster, Consul and Vault to the structs that templates see. Internal to
// functions_*.cpp.
#pragma once
#include <span>
#include <string_view>

#include "template/function.h"

namespace drover::templates {

inline constexpr Type kTags{
    .kind = Kind::List, .name = "dependency.ServiceTags", .element = &kText, .plain = &kTextList};

// A struct field's JSON path ("Service.Port") and type.
struct Field {
    std::string_view from;
    const Type* type;
};
struct Record {
    const Type& type;
    std::span<const Field> fields;  // in the order of type.fields
};

// Converts JSON parsed with Numbers::Digits to `type`. An absent value becomes the zero value. Sorts kTags
// lists.
Value typed(const Value* json, const Type& type);
const Value* at_path(const Value& json, std::string_view path);
Value record(const Value& json, const Record& record);
Value records(const Value& json, const Record& record, const Type& list);

// Like Run::fetch(), but parses the data as JSON. Empty data becomes nil.
std::optional<Value> fetch_json(Call& call, const Dependency& dependency, const std::string& label,
                                Wait wait);

// Splits a query such as "tag.name@dc" by a pattern's named groups. `function` prefixes the error.
using Parts = std::map<std::string, std::string, std::less<>>;
Parts parts_of(const std::string& text, const char* pattern, std::string_view function);

}  // namespace drover::templates
