// SPDX-License-Identifier: Apache-2.0
#include "template/value.h"

#include <algorithm>

#include "template/budget.h"
#include "template/limits.h"

namespace drover::templates {
namespace {

template <class T>
int order(const T& a, const T& b) {
    return a < b ? -1 : b < a ? 1 : 0;
}

// Returns the sort rank of a map key's kind, so that a map with keys of mixed kinds prints in the same order
// as in Nomad.
int key_rank(Kind kind) {
    constexpr Kind kOrder[] = {Kind::Any, Kind::Text, Kind::Uint, Kind::Int, Kind::Float, Kind::Bool};
    return static_cast<int>(std::find(std::begin(kOrder), std::end(kOrder), kind) - std::begin(kOrder));
}

int compare_keys(const Value& a, const Value& b) {
    if (a.kind() != b.kind()) return order(key_rank(a.kind()), key_rank(b.kind()));
    if (a.is_nil() || b.is_nil()) return order(!a.is_nil(), !b.is_nil());
    switch (a.kind()) {
        case Kind::Bool:
            return order(a.boolean(), b.boolean());
        case Kind::Int:
            return order(a.integer(), b.integer());
        case Kind::Uint:
            return order(a.unsigned_integer(), b.unsigned_integer());
        case Kind::Float:
            return order(a.real(), b.real());
        case Kind::Text:
            return a.text().compare(b.text());
        default:
            return order(a.identity(), b.identity());
    }
}

int compare_to_name(const Value& key, std::string_view name) {
    if (key.kind() != Kind::Text) return order(key_rank(key.kind()), key_rank(Kind::Text));
    return key.is_nil() ? -1 : key.text().compare(name);
}

// Lists and maps that are waiting to be freed. A template can nest a million collections, so recursive
// destruction would overflow the stack. A collection's destruction therefore queues its children here.
struct ReleaseQueue {
    std::vector<const List*> lists;
    std::vector<const Map*> maps;
    bool busy = false;
};

template <class T>
void release(const T* container) {
    thread_local ReleaseQueue queue;
    if constexpr (std::is_same_v<T, List>)
        queue.lists.push_back(container);
    else
        queue.maps.push_back(container);
    if (std::exchange(queue.busy, true)) return;
    while (!queue.lists.empty() || !queue.maps.empty()) {
        for (const auto* list : std::exchange(queue.lists, {})) delete list;
        for (const auto* map : std::exchange(queue.maps, {})) delete map;
    }
    queue.busy = false;
}

std::shared_ptr<const List> shared(List items) {
    spend(items.size() * kStepsPerItem);
    return {new List(std::move(items)), release<List>};
}

}  // namespace

bool KeyOrder::operator()(const Value& a, const Value& b) const {
    return compare_keys(a, b) < 0;
}

bool KeyOrder::operator()(const Value& a, std::string_view b) const {
    return compare_to_name(a, b) < 0;
}

bool KeyOrder::operator()(std::string_view a, const Value& b) const {
    return compare_to_name(b, a) > 0;
}

Value::Value(std::string text, const Type& type) : type_(&type) {
    spend_bytes(text.size());
    text.shrink_to_fit();
    data_ = std::make_shared<const std::string>(std::move(text));
}

Value::Value(List items, const Type& type) : type_(&type), data_(shared(std::move(items))) {}

Value::Value(Map entries, const Type& type) : type_(&type) {
    spend(entries.size() * kStepsPerEntry);
    data_ = std::shared_ptr<Map>(new Map(std::move(entries)), release<Map>);
}

Value::Value(const std::vector<std::string>& texts) : type_(&kTextList) {
    require_items(texts.size());
    List items;
    items.reserve(texts.size());
    for (const auto& text : texts) items.emplace_back(text);
    data_ = shared(std::move(items));
}

Value Value::nil(const Type& type) {
    Value value;
    value.type_ = &type;
    return value;
}

const List& Value::items() const {
    static const List none;
    return is_nil() ? none : *std::get<std::shared_ptr<const List>>(data_);
}

std::span<const Value> Value::fields() const {
    return std::span(items()).first(std::min(items().size(), type().fields.size()));
}

const Map& Value::entries() const {
    static const Map none;
    return is_nil() ? none : *std::get<std::shared_ptr<Map>>(data_);
}

const Value* Value::find(std::string_view name) const {
    if (kind() == Kind::Struct) {
        const auto& fields = type().fields;
        const auto at = static_cast<size_t>(std::ranges::find(fields, name) - fields.begin());
        return at < this->fields().size() ? &items()[at] : nullptr;
    }
    const auto found = entries().find(name);
    return found == entries().end() ? nullptr : &found->second;
}

Value Value::as(const Type& type) const {
    Value out = *this;
    out.type_ = &type;
    return out;
}

const void* Value::identity() const {
    if (const auto* list = std::get_if<std::shared_ptr<const List>>(&data_)) return list->get();
    if (const auto* map = std::get_if<std::shared_ptr<Map>>(&data_)) return map->get();
    return nullptr;
}

bool truth(const Value& value) {
    if (value.is_nil()) return false;
    switch (value.kind()) {
        case Kind::Bool:
            return value.boolean();
        case Kind::Int:
            return value.integer() != 0;
        case Kind::Uint:
            return value.unsigned_integer() != 0;
        case Kind::Float:
            return value.real() != 0;
        case Kind::Text:
            return !value.text().empty();
        case Kind::List:
            return !value.items().empty();
        case Kind::Map:
            return !value.entries().empty();
        default:
            return true;
    }
}

int64_t as_int64(const Value& value) {
    return value.kind() == Kind::Uint ? static_cast<int64_t>(value.unsigned_integer()) : value.integer();
}

bool is_integer(const Value& value) {
    return value.kind() == Kind::Int || value.kind() == Kind::Uint;
}

bool is_number(const Value& value) {
    return is_integer(value) || value.kind() == Kind::Float;
}

double as_float(const Value& value) {
    if (value.kind() == Kind::Float) return value.real();
    return value.kind() == Kind::Int ? static_cast<double>(value.integer())
                                     : static_cast<double>(value.unsigned_integer());
}

bool deep_equal(const Value& a, const Value& b, int depth) {
    if (depth > kValueDepthMax) throw Failure{"the values are nested too deeply to be compared"};
    tick();
    if (a.exists() != b.exists() || a.type().name != b.type().name || a.is_nil() != b.is_nil()) return false;
    if (a.is_nil() || (a.identity() && a.identity() == b.identity())) return true;
    if (a.kind() == Kind::Map) {
        return std::equal(a.entries().begin(), a.entries().end(), b.entries().begin(), b.entries().end(),
                          [&](const auto& x, const auto& y) {
                              return compare_keys(x.first, y.first) == 0 &&
                                     deep_equal(x.second, y.second, depth + 1);
                          });
    }
    if (a.kind() == Kind::List || a.kind() == Kind::Struct) {
        return std::equal(a.items().begin(), a.items().end(), b.items().begin(), b.items().end(),
                          [&](const auto& x, const auto& y) { return deep_equal(x, y, depth + 1); });
    }
    return compare_keys(a, b) == 0;
}

Value zero(const Type& type) {
    switch (type.kind) {
        case Kind::Bool:
            return false;
        case Kind::Int:
            return {int64_t{0}, type};
        case Kind::Uint:
            return {uint64_t{0}, type};
        case Kind::Float:
            return 0.0;
        case Kind::Text:
            return {std::string(), type};
        case Kind::Struct:
            // Only a pointer to a struct can be nil. A plain struct's zero value has empty fields.
            if (!type.pointer) return {List(type.fields.size(), Value("")), type};
            [[fallthrough]];
        default:
            return Value::nil(type);
    }
}

}  // namespace drover::templates
