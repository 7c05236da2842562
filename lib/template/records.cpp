// SPDX-License-Identifier: Apache-2.0
#include "template/records.h"

#include <fmt/format.h>
#include <re2/re2.h>

#include "base/strings.h"
#include "template/json.h"
#include "template/literal.h"
#include "template/print.h"

namespace drover::templates {

Value typed(const Value* json, const Type& type) {
    if (!json || json->is_nil()) return zero(type);
    switch (type.kind) {
        case Kind::Int:
            return {json->kind() == Kind::Text ? parse_whole(json->text(), 10).value_or(0) : 0, type};
        case Kind::Uint:
            return {json->kind() == Kind::Text ? parse_natural(json->text(), 10).value_or(0) : 0, type};
        case Kind::Bool:
            return json->kind() == Kind::Bool && json->boolean();
        case Kind::Text:
            return {json->kind() == Kind::Text ? json->text() : plain_text(*json), type};
        case Kind::List: {
            List items;
            for (const auto& item : json->items()) items.push_back(typed(&item, *type.element));
            if (&type == &kTags) std::stable_sort(items.begin(), items.end(), KeyOrder());
            return {std::move(items), type};
        }
        case Kind::Map: {
            Map entries;
            for (const auto& [key, item] : json->entries()) entries.emplace(key, typed(&item, *type.element));
            return {std::move(entries), type};
        }
        default:
            return *json;
    }
}

const Value* at_path(const Value& json, std::string_view path) {
    const Value* at = &json;
    for (const auto& name : split(path, '.')) {
        if (at->kind() != Kind::Map) return nullptr;
        at = at->find(name);
        if (!at) return nullptr;
    }
    return at;
}

Value record(const Value& json, const Record& record) {
    List fields;
    for (const auto& field : record.fields) fields.push_back(typed(at_path(json, field.from), *field.type));
    return {std::move(fields), record.type};
}

Value records(const Value& json, const Record& record, const Type& list) {
    List out;
    if (json.kind() == Kind::List)
        for (const auto& item : json.items()) out.push_back(templates::record(item, record));
    return {std::move(out), list};
}

std::optional<Value> ask_json(Call& call, const Dependency& question, const std::string& words, Wait wait) {
    const auto text = call.run.ask(question, words, wait);
    if (!text) return std::nullopt;
    return text->empty() ? Value::nil() : parse_json(*text, Numbers::Digits);
}

Parts parts_of(const std::string& text, const char* pattern, std::string_view function) {
    const re2::RE2 compiled(pattern);
    std::vector<re2::StringPiece> groups(static_cast<size_t>(compiled.NumberOfCapturingGroups()) + 1);
    if (!compiled.Match(text, 0, text.size(), re2::RE2::ANCHOR_BOTH, groups.data(),
                        static_cast<int>(groups.size())))
        throw Failure{fmt::format("{}: invalid format: {}", function, go_quoted(text))};
    Parts out;
    for (const auto& [name, number] : compiled.NamedCapturingGroups()) {
        const auto& group = groups[static_cast<size_t>(number)];
        out[name] = group.data() ? std::string(group.data(), group.size()) : "";
    }
    return out;
}

}  // namespace drover::templates
