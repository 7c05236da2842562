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

// Describes how to fill one field of a template struct: `from` is the path of its value in the JSON response,
// such as "Service.Port".
struct Field {
    std::string_view from;
    const Type* type;
};
struct Record {
    const Type& type;
    std::span<const Field> fields;  // in the order of type.fields
};

// Converts a JSON value to `type`. The JSON must have been parsed with `Numbers::Digits`. A null `json` gives
// the type's zero value. Lists of service tags (`kTags`) are sorted.
Value typed(const Value* json, const Type& type);
const Value* at_path(const Value& json, std::string_view path);
Value record(const Value& json, const Record& record);
Value records(const Value& json, const Record& record, const Type& list);

// Like Run::fetch(), but parses the data as JSON. Empty data becomes nil.
std::optional<Value> fetch_json(Call& call, const Dependency& dependency, const std::string& label,
                                Wait wait);

// parts_of() matches a query such as "tag.name@dc" against the regular expression `pattern`, and returns the
// text of each named group. On a mismatch, it throws a Failure whose message starts with `function`.
using Parts = std::map<std::string, std::string, std::less<>>;
Parts parts_of(const std::string& text, const char* pattern, std::string_view function);

}  // namespace drover::templates
