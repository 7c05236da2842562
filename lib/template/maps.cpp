// SPDX-License-Identifier: Apache-2.0
#include "template/maps.h"

#include <set>

#include "template/budget.h"
#include "template/limits.h"

namespace drover::templates {
namespace {

// Returns true if `from` is or contains `map`, at any depth. Iterative, because maps can be nested deeply
// enough to overflow the stack.
bool reaches(const Value& from, const void* map) {
    std::set<const void*> seen;
    std::vector<const Value*> left = {&from};
    while (!left.empty()) {
        const auto& value = *left.back();
        left.pop_back();
        const auto* here = value.identity();
        if (!here || !seen.insert(here).second) continue;
        if (here == map) return true;
        spend(1);
        if (value.kind() == Kind::Map)
            for (const auto& [key, item] : value.entries()) left.push_back(&item);
        else
            for (const auto& item : value.items()) left.push_back(&item);
    }
    return false;
}

}  // namespace

void put(const Value& map, const Value& key, Value value) {
    if (map.is_nil()) throw Failure{"assignment to entry in nil map"};
    if (reaches(value, map.identity())) throw Failure{"a map cannot contain itself"};
    if (!map.entries().contains(key)) spend(kStepsPerEntry);
    map.mutable_entries().insert_or_assign(key, std::move(value));
}

void merge(const Value& into, const Value& from, Prefer prefer, int depth) {
    if (depth > kValueDepthMax) throw Failure{"the maps are nested too deeply"};
    if (into.identity() == from.identity()) return;
    spend(from.entries().size());
    for (const auto& [key, value] : from.entries()) {
        const auto there = into.entries().find(key);
        if (there == into.entries().end())
            put(into, key, value);
        else if (there->second.kind() == Kind::Map && value.kind() == Kind::Map && !there->second.is_nil())
            merge(there->second, value, prefer, depth + 1);
        else if (prefer == Prefer::New ? truth(value) : !truth(there->second))
            put(into, key, value);  // an empty value never replaces a non-empty one
    }
}

Value deep_copy(const Value& value, int depth) {
    if (depth > kValueDepthMax) throw Failure{"the value is nested too deeply"};
    if (value.is_nil() || !value.identity()) return value;
    spend(1);
    if (value.kind() == Kind::Map) {
        Map out;
        for (const auto& [key, item] : value.entries()) out.emplace(key, deep_copy(item, depth + 1));
        return {std::move(out), value.type()};
    }
    List out;
    for (const auto& item : value.items()) out.push_back(deep_copy(item, depth + 1));
    return {std::move(out), value.type()};
}

}  // namespace drover::templates
