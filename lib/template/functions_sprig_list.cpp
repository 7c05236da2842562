// SPDX-License-Identifier: Apache-2.0
// sprig's functions over lists and maps.
#include <fmt/format.h>

#include "template/budget.h"
#include "template/functions.h"
#include "template/limits.h"
#include "template/maps.h"
#include "template/print.h"
#include "template/sprig.h"
#include "template/text.h"

namespace drover::templates {
namespace {

// Copies items[from, to) into an untyped list.
Value part_of(const List& items, size_t from, size_t to) {
    return List(items.begin() + static_cast<int64_t>(from), items.begin() + static_cast<int64_t>(to));
}

// Returns items[at]. An untyped nil is returned as a missing value, which prints as "<no value>".
Value item_or_nil(const List& items, size_t at) {
    return items[at].is(kAny) ? Value() : items[at];
}

Value first(Call& c) {
    const auto& items = sprig_items(c[0], "find first");
    return items.empty() ? Value() : item_or_nil(items, 0);
}

Value last(Call& c) {
    const auto& items = sprig_items(c[0], "find last");
    return items.empty() ? Value() : item_or_nil(items, items.size() - 1);
}

Value rest(Call& c) {
    const auto& items = sprig_items(c[0], "find rest");
    return items.empty() ? Value::nil(kAnyList) : part_of(items, 1, items.size());
}

Value initial(Call& c) {
    const auto& items = sprig_items(c[0], "find initial");
    return items.empty() ? Value::nil(kAnyList) : part_of(items, 0, items.size() - 1);
}

template <bool kBefore>
Value with_one(Call& c) {
    const auto& items = sprig_items(c[0], kBefore ? "prepend" : "push");
    List out = items;
    out.insert(kBefore ? out.begin() : out.end(), c[1]);
    return out;
}

Value concat(Call& c) {
    List out;
    for (const auto& list : c.args) {
        if (list.kind() != Kind::List)
            throw Failure{
                fmt::format("Cannot concat type {} as list", list.exists() ? list.type().name : "<nil>")};
        require_items(out.size() + list.items().size());
        out.insert(out.end(), list.items().begin(), list.items().end());
    }
    return out;
}

Value reverse(Call& c) {
    const auto& items = sprig_items(c[0], "find reverse");
    return List(items.rbegin(), items.rend());
}

bool among(const List& items, const Value& wanted) {
    spend(items.size());
    return std::any_of(items.begin(), items.end(),
                       [&](const Value& item) { return deep_equal(item, wanted); });
}

Value unique(Call& c) {
    List out;
    for (const auto& item : sprig_items(c[0], "find uniq"))
        if (!among(out, item)) out.push_back(item);
    return out;
}

Value without(Call& c) {
    const List dropped(c.args.begin() + 1, c.args.end());
    List out;
    for (const auto& item : sprig_items(c[0], "find without"))
        if (!among(dropped, item)) out.push_back(item);
    return out;
}

Value compact(Call& c) {
    List out;
    for (const auto& item : sprig_items(c[0], "compact"))
        if (!sprig_empty(item)) out.push_back(item);
    return out;
}

Value has(Call& c) {
    return c[1].exists() && among(sprig_items(c[1], "find has"), c[0]);
}

Value slice_of(Call& c) {
    const auto& items = sprig_items(c[0], "list should be type of slice or array but");
    if (items.empty()) return {};
    const auto size = static_cast<int64_t>(items.size());
    const auto from = c.size() > 1 ? sprig_int(c[1]) : 0, to = c.size() > 2 ? sprig_int(c[2]) : size;
    if (from < 0 || from > to || to > size)
        throw Failure{fmt::format("reflect.Value.Slice: slice index out of bounds")};
    return {List(items.begin() + from, items.begin() + to), c[0].type()};
}

constexpr Type kLists{.kind = Kind::List, .name = "[][]interface {}", .element = &kAnyList};

Value chunk(Call& c) {
    const auto& items = sprig_items(c[1], "chunk");
    if (c.integer(0) < 1) throw Failure{"runtime error: integer divide by zero"};
    const auto size = static_cast<size_t>(c.integer(0));
    List out;
    for (size_t from = 0; from < items.size(); from += std::min(size, items.size() - from))
        out.push_back(part_of(items, from, std::min(items.size(), from + std::min(size, items.size()))));
    return {std::move(out), kLists};
}

Value sorted_texts(Call& c) {
    auto out = sprig_texts(c[0]);
    std::sort(out.begin(), out.end());
    return out;
}

Value joined_texts(Call& c) {
    std::string out;
    bool any = false;
    for (const auto& text : sprig_texts(c[1])) {
        if (std::exchange(any, true)) append_text(out, c.text(0));
        append_text(out, text);
    }
    return out;
}

// Splits a string into a map with the keys _0, _1 and so on.
Value split_parts(Call& c, const std::string& text, int64_t count) {
    Map out;
    size_t number = 0;
    auto parts = split_text(text, c.text(0), count);
    require_items(parts.size());
    for (auto& part : parts) out.emplace(fmt::format("_{}", number++), std::move(part));
    return {std::move(out), kTextMap};
}

Value split_into_list(Call& c) {
    return split_text(c.text(1), c.text(0));
}

Value steps(int64_t from, int64_t to, int64_t step) {
    List out;
    if (step == 0 || (from < to) != (step > 0)) return {std::move(out), kIntList};
    const auto count = (static_cast<uint64_t>(step > 0 ? to - from : from - to) - 1) /
                           static_cast<uint64_t>(std::abs(step)) +
                       1;
    require_items(count);
    for (uint64_t i = 0; i < count; ++i) out.emplace_back(from + static_cast<int64_t>(i) * step, kInt);
    return {std::move(out), kIntList};
}

// Returns a space-separated sequence of integers. The arguments are `[first [step]] last`, as for seq(1).
Value sequence(Call& c) {
    if (c.size() == 0 || c.size() > 3) return "";
    const auto from = c.size() == 1 ? 1 : c.integer(0), to = c.integer(c.size() - 1);
    const auto step = c.size() == 3 ? c.integer(1) : to < from ? -1 : 1;
    if (c.size() == 3 && step > 0 && to < from) return "";
    const auto numbers = steps(from, to + (step > 0 ? 1 : -1), step);
    auto text = plain_text(numbers);
    return text.substr(1, text.size() - 2);
}

// ---- maps

Value dict(Call& c) {
    Map out;
    for (size_t i = 0; i < c.size(); i += 2)
        out.insert_or_assign(Value(sprig_text(c[i])), i + 1 < c.size() ? c[i + 1] : Value(""));
    return out;
}

Value get_key(Call& c) {
    const auto* value = c[0].find(c.text(1));
    return value ? *value : Value("");
}

Value set_key(Call& c) {
    put(c[0], c[1], c[2]);
    return c[0];
}

Value unset_key(Call& c) {
    if (!c[0].is_nil()) c[0].mutable_entries().erase(c[1]);
    return c[0];
}

const Value& as_dict(const Value& value) {
    if (!value.exists() || value.is(kAnyMap)) return value;
    throw Failure{fmt::format("wrong type for value; expected {}; got {}", kAnyMap.name, value.type().name)};
}

Value pluck(Call& c) {
    List out;
    for (const auto& map : c.from(1)) {
        tick();
        if (const auto* value = as_dict(map).find(c.text(0))) out.push_back(*value);
    }
    return out;
}

Value keys_of(Call& c) {
    List out;
    for (const auto& map : c.args) {
        require_items(out.size() + as_dict(map).entries().size());
        for (const auto& [key, value] : map.entries()) out.push_back(key);
    }
    return {std::move(out), kTextList};
}

Value values_of(Call& c) {
    List out;
    for (const auto& [key, value] : c[0].entries()) out.push_back(value);
    return out;
}

template <bool kNamed>
Value chosen(Call& c) {
    Map out;
    for (const auto& [key, value] : c[0].entries()) {
        tick();
        const auto names = c.from(1);
        const bool named = std::any_of(names.begin(), names.end(),
                                       [&](const Value& name) { return name.text() == key.text(); });
        if (named == kNamed) out.emplace(key, value);
    }
    return out;
}

template <Prefer kPrefer>
Value merge_all(Call& c) {
    for (const auto& from : c.from(1)) merge(c[0], from, kPrefer);
    return c[0];
}

// Implements `dig KEY... DEFAULT MAP`: follows the keys through nested maps, and returns DEFAULT if a key is
// missing.
Value dig(Call& c) {
    if (c.size() < 3) throw Failure{"dig needs at least three arguments"};
    auto at = c[c.size() - 1];
    for (size_t i = 0; i + 2 < c.size(); ++i) {
        if (!at.is(kAnyMap) || c[i].kind() != Kind::Text)
            throw Failure{fmt::format("interface conversion: interface {{}} is {}, not {}", at.type().name,
                                      kAnyMap.name)};
        const auto* next = at.find(c[i].text());
        if (!next) return c[c.size() - 2];
        const Value step = *next;
        at = step;
    }
    return at;
}

constexpr Function kSprigLists[] = {
    {"sprig_list", "v*", [](Call& c) -> Value { return List(c.args); }},
    {"sprig_tuple", "v*", [](Call& c) -> Value { return List(c.args); }},
    {"sprig_first", "v", first},
    {"sprig_mustFirst", "v", first},
    {"sprig_last", "v", last},
    {"sprig_mustLast", "v", last},
    {"sprig_rest", "v", rest},
    {"sprig_mustRest", "v", rest},
    {"sprig_initial", "v", initial},
    {"sprig_mustInitial", "v", initial},
    {"sprig_append", "vv", with_one<false>},
    {"sprig_mustAppend", "vv", with_one<false>},
    {"sprig_push", "vv", with_one<false>},
    {"sprig_mustPush", "vv", with_one<false>},
    {"sprig_prepend", "vv", with_one<true>},
    {"sprig_mustPrepend", "vv", with_one<true>},
    {"sprig_concat", "v*", concat},
    {"sprig_reverse", "v", reverse},
    {"sprig_mustReverse", "v", reverse},
    {"sprig_uniq", "v", unique},
    {"sprig_mustUniq", "v", unique},
    {"sprig_without", "vv*", without},
    {"sprig_mustWithout", "vv*", without},
    {"sprig_compact", "v", compact},
    {"sprig_mustCompact", "v", compact},
    {"sprig_has", "vv", has},
    {"sprig_mustHas", "vv", has},
    {"sprig_slice", "vv*", slice_of},
    {"sprig_mustSlice", "vv*", slice_of},
    {"sprig_chunk", "iv", chunk},
    {"sprig_mustChunk", "iv", chunk},
    {"sprig_sortAlpha", "v", sorted_texts},
    {"sprig_join", "sv", joined_texts},
    {"sprig_split", "ss", [](Call& c) { return split_parts(c, c.text(1), -1); }},
    {"sprig_splitn", "sis", [](Call& c) { return split_parts(c, c.text(2), c.integer(1)); }},
    {"sprig_splitList", "ss", split_into_list},
    {"sprig_until", "i", [](Call& c) { return steps(0, c.integer(0), c.integer(0) < 0 ? -1 : 1); }},
    {"sprig_untilStep", "iii", [](Call& c) { return steps(c.integer(0), c.integer(1), c.integer(2)); }},
    {"sprig_seq", "i*", sequence},
    {"sprig_dict", "v*", dict},
    {"sprig_get", "Ms", get_key},
    {"sprig_set", "Msv", set_key},
    {"sprig_unset", "Ms", unset_key},
    {"sprig_hasKey", "Ms", [](Call& c) -> Value { return c[0].find(c.text(1)) != nullptr; }},
    {"sprig_pluck", "sv*", pluck},
    {"sprig_keys", "v*", keys_of},
    {"sprig_values", "M", values_of},
    {"sprig_pick", "Ms*", chosen<true>},
    {"sprig_omit", "Ms*", chosen<false>},
    {"sprig_merge", "MM*", merge_all<Prefer::Existing>},
    {"sprig_mustMerge", "MM*", merge_all<Prefer::Existing>},
    {"sprig_mergeOverwrite", "MM*", merge_all<Prefer::New>},
    {"sprig_mustMergeOverwrite", "MM*", merge_all<Prefer::New>},
    {"sprig_dig", "v*", dig},
    {"sprig_deepCopy", "v", [](Call& c) { return deep_copy(c[0]); }},
    {"sprig_mustDeepCopy", "v", [](Call& c) { return deep_copy(c[0]); }},
};

}  // namespace

FunctionTable sprig_list_functions() {
    return kSprigLists;
}

}  // namespace drover::templates
