// SPDX-License-Identifier: Apache-2.0
// Schema<T>: a struct described once, member by member; from that come the HclSpec a host decodes by, the decoding of
// what the host sends (msgpack), and the encoding of driver_state. Defaults are the members' initialisers.
//
//   struct Config { std::string command; std::vector<std::string> args; std::chrono::nanoseconds grace{5s}; };
//   static const auto schema = Schema<Config>().required("command", &Config::command)
//                                              .optional("args", &Config::args).optional("grace", &Config::grace);
//   DROVER_TRY(Config config, schema.decode(task.msgpack_driver_config));
//
// Members may be: std::string, bool, integers, double, std::chrono::nanoseconds (text such as "10s"), Value (anything),
// std::optional of these (to tell absent from given), std::vector, StringMap-like maps (a block with free keys), and
// structs with a Schema of their own (blocks). Errors name the place: `args[2]: expected text, found a number`.
//
// Threads: once built, a Schema may be used by all of them at the same time; nothing blocks. Crash and upgrade: what is
// encoded into driver_state comes back to later versions, so a member that is added must be optional, and none may
// change its name or kind.
#pragma once
#include <chrono>
#include <cstddef>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "base/result.h"
#include "drover/hclspec.h"
#include "drover/value.h"

namespace drover::sdk {

namespace config_detail {

Status decode(const Value& value, const std::string& path, std::string& out);
Status decode(const Value& value, const std::string& path, bool& out);
Status decode(const Value& value, const std::string& path, int64_t& out);
Status decode(const Value& value, const std::string& path, double& out);
Status decode(const Value& value, const std::string& path, std::chrono::nanoseconds& out);
inline Status decode(const Value& value, const std::string&, Value& out) {
    out = value;
    return {};
}
Error wrong_kind(const std::string& path, std::string_view expected, const Value& found);
Error out_of_range(const std::string& path, int64_t found, int64_t lowest, uint64_t highest);
Result<Value> decode_msgpack(std::string_view bytes);
std::string encode_msgpack(const Value& value);
std::string join_path(const std::string& path, const std::string& name);

// Declared before any is defined: lists of maps, optional lists and so on call each other.
template <std::integral I>
    requires(!std::same_as<I, bool> && !std::same_as<I, int64_t>)
Status decode(const Value& value, const std::string& path, I& out);
template <class T>
Status decode(const Value& value, const std::string& path, std::optional<T>& out);
template <class T>
Status decode(const Value& value, const std::string& path, std::vector<T>& out);
template <class T>
Status decode(const Value& value, const std::string& path, std::map<std::string, T>& out);

template <std::integral I>
    requires(!std::same_as<I, bool> && !std::same_as<I, int64_t>)
Status decode(const Value& value, const std::string& path, I& out) {
    int64_t number = 0;
    DROVER_CHECK(decode(value, path, number));
    if (!std::in_range<I>(number)) {
        return out_of_range(path, number, static_cast<int64_t>(std::numeric_limits<I>::min()),
                            static_cast<uint64_t>(std::numeric_limits<I>::max()));
    }
    out = static_cast<I>(number);
    return {};
}

template <class T>
Status decode(const Value& value, const std::string& path, std::optional<T>& out) {
    T inner{};
    DROVER_CHECK(decode(value, path, inner));
    out = std::move(inner);
    return {};
}

template <class T>
Status decode(const Value& value, const std::string& path, std::vector<T>& out) {
    const Value::List* list = value.as_list();
    if (!list) return wrong_kind(path, "a list", value);
    std::vector<T> items;
    items.reserve(list->size());
    for (size_t i = 0; i < list->size(); ++i) {
        T item{};
        DROVER_CHECK(decode((*list)[i], path + "[" + std::to_string(i) + "]", item));
        items.push_back(std::move(item));
    }
    out = std::move(items);
    return {};
}

template <class T>
Status decode(const Value& value, const std::string& path, std::map<std::string, T>& out) {
    const Value::Map* map = value.as_map();
    if (!map) return wrong_kind(path, "a map", value);
    std::map<std::string, T> items;
    for (const auto& [key, item] : *map) DROVER_CHECK(decode(item, join_path(path, key), items[key]));
    out = std::move(items);
    return {};
}

inline Value encode(const std::string& v) { return v; }
inline Value encode(bool v) { return v; }
inline Value encode(double v) { return v; }
inline Value encode(const Value& v) { return v; }
Value encode(std::chrono::nanoseconds v);
template <std::integral I>
    requires(!std::same_as<I, bool>)
Value encode(I v) {
    return v;
}
template <class T>
Value encode(const std::optional<T>& v);
template <class T>
Value encode(const std::vector<T>& v);
template <class T>
Value encode(const std::map<std::string, T>& v);
template <class T>
Value encode(const std::optional<T>& v) {
    return v ? encode(*v) : Value();
}
template <class T>
Value encode(const std::vector<T>& v) {
    Value::List list;
    for (const T& item : v) list.push_back(encode(item));
    return list;
}
template <class T>
Value encode(const std::map<std::string, T>& v) {
    Value::Map map;
    for (const auto& [key, item] : v) map.emplace(key, encode(item));
    return map;
}

// The type expression of an attribute, from its member's type.
template <class M>
struct TypeText;
template <>
struct TypeText<std::string> {
    static std::string text() { return "string"; }
};
template <>
struct TypeText<std::chrono::nanoseconds> : TypeText<std::string> {};
template <>
struct TypeText<bool> {
    static std::string text() { return "bool"; }
};
template <>
struct TypeText<Value> {
    static std::string text() { return "any"; }
};
template <class M>
    requires((std::integral<M> || std::floating_point<M>) && !std::same_as<M, bool>)
struct TypeText<M> {
    static std::string text() { return "number"; }
};
template <class M>
struct TypeText<std::optional<M>> : TypeText<M> {};
template <class M>
struct TypeText<std::vector<M>> {
    static std::string text() { return "list(" + TypeText<M>::text() + ")"; }
};
template <class M>
struct TypeText<std::map<std::string, M>> {
    static std::string text() { return "map(" + TypeText<M>::text() + ")"; }
};

// Whether Schema::required() and Schema::optional() take a member of this type.
template <class M>
inline constexpr bool kIsAttribute =
    std::integral<M> || std::same_as<M, double> || std::same_as<M, std::string> ||
    std::same_as<M, std::chrono::nanoseconds> || std::same_as<M, Value>;
template <class M>
inline constexpr bool kIsAttribute<std::optional<M>> = kIsAttribute<M>;
template <class M>
inline constexpr bool kIsAttribute<std::vector<M>> = kIsAttribute<M>;
template <class M>
inline constexpr bool kIsAttribute<std::map<std::string, M>> = kIsAttribute<M>;

template <class M>
struct IsMap : std::false_type {};
template <class M>
struct IsMap<std::map<std::string, M>> : std::true_type {
    using Item = M;
};
template <class M>
struct IsMap<std::optional<std::map<std::string, M>>> : IsMap<std::map<std::string, M>> {};

// The members of a struct, by where they lie in it. Does not know the struct's type: one copy of the code
// serves every Schema, and what is compiled for each member is little.
class Members {
 public:
    struct Member {
        std::string name;
        bool required = false;
        size_t offset = 0;
        Status (*decode)(const Value&, const std::string& path, const Members* nested,
                         void* member) = nullptr;
        Value (*encode)(const Members* nested, const void* member) = nullptr;
        HclSpec::Kind kind = HclSpec::Kind::Attr;
        std::string type = {};  // of an attribute, or of what a block with free keys holds
        std::shared_ptr<const Members> nested = {};
        uint64_t min_items = 0, max_items = 0;
    };

    void add(Member member);
    HclSpec spec() const;
    Status decode(const Value& value, const std::string& path, void* out) const;
    Value encode(const void* in) const;

 private:
    std::vector<Member> members_;
};

template <class M>
Status decode_member(const Value& value, const std::string& path, const Members*, void* member) {
    return decode(value, path, *static_cast<M*>(member));
}
template <class M>
Value encode_member(const Members*, const void* member) {
    return encode(*static_cast<const M*>(member));
}

template <class M>
Status decode_block(const Value& value, const std::string& path, const Members* nested, void* member) {
    M inner{};
    DROVER_CHECK(nested->decode(value, path, &inner));
    *static_cast<std::optional<M>*>(member) = std::move(inner);
    return {};
}
template <class M>
Value encode_block(const Members* nested, const void* member) {
    const auto& inner = *static_cast<const std::optional<M>*>(member);
    return inner ? nested->encode(&*inner) : Value();
}

template <class M>
Status decode_blocks(const Value& value, const std::string& path, const Members* nested, void* member) {
    const Value::List* list = value.as_list();
    if (!list) return wrong_kind(path, "a list", value);
    std::vector<M> items(list->size());
    for (size_t i = 0; i < items.size(); ++i)
        DROVER_CHECK(nested->decode((*list)[i], path + "[" + std::to_string(i) + "]", &items[i]));
    *static_cast<std::vector<M>*>(member) = std::move(items);
    return {};
}
template <class M>
Value encode_blocks(const Members* nested, const void* member) {
    Value::List list;
    for (const M& item : *static_cast<const std::vector<M>*>(member)) list.push_back(nested->encode(&item));
    return list;
}

}  // namespace config_detail

template <class T>
class Schema {
 public:
    // The members, one after the other. Names are those of the user's HCL.
    template <class M>
    Schema& required(std::string name, M T::*member) {
        return add(std::move(name), member, true);
    }
    template <class M>
    Schema& optional(std::string name, M T::*member) {
        return add(std::move(name), member, false);
    }

    // A block that may come at most once (M) or any number of times (std::vector<M>).
    template <class M>
    Schema& block(std::string name, std::optional<M> T::*member, const Schema<M>& nested, bool required = false) {
        members_.add({.name = std::move(name),
                      .required = required,
                      .offset = offset_of(member),
                      .decode = config_detail::decode_block<M>,
                      .encode = config_detail::encode_block<M>,
                      .kind = HclSpec::Kind::BlockValue,
                      .nested = nested.shared_members()});
        return *this;
    }
    template <class M>
    Schema& blocks(std::string name, std::vector<M> T::*member, const Schema<M>& nested, uint64_t min_items = 0,
                   uint64_t max_items = 0) {
        members_.add({.name = std::move(name),
                      .offset = offset_of(member),
                      .decode = config_detail::decode_blocks<M>,
                      .encode = config_detail::encode_blocks<M>,
                      .kind = HclSpec::Kind::BlockList,
                      .nested = nested.shared_members(),
                      .min_items = min_items,
                      .max_items = max_items});
        return *this;
    }

    HclSpec spec() const { return members_.spec(); }

    // InvalidArgument naming the place, what was found and what was expected. Keys that are not described are left
    // alone: the host has refused those of users, and a newer version's are none of ours. No bytes: an empty map.
    Result<T> decode(std::string_view msgpack) const {
        Value value = Value::Map{};
        if (!msgpack.empty()) {
            DROVER_TRY(value, config_detail::decode_msgpack(msgpack));
        }
        return decode_value(value, "");
    }
    Result<T> decode_value(const Value& value, const std::string& path) const {
        T out{};
        DROVER_CHECK(members_.decode(value, path, &out));
        return out;
    }

    // As msgpack, for driver_state: decode() reads it. Cannot fail.
    std::string encode(const T& in) const { return config_detail::encode_msgpack(encode_value(in)); }
    Value encode_value(const T& in) const { return members_.encode(&in); }

 private:
    template <class>
    friend class Schema;

    template <class M>
    Schema& add(std::string name, M T::*member, bool required) {
        static_assert(config_detail::kIsAttribute<M>,
                      "Schema: required() and optional() take std::string, bool, an integer, double, "
                      "std::chrono::nanoseconds or Value, or a std::optional, std::vector or std::map with "
                      "string keys of those. For a struct, use block() or blocks().");
        // Keeps the compiler from adding errors about the same member.
        if constexpr (config_detail::kIsAttribute<M>) add_attribute(std::move(name), member, required);
        return *this;
    }

    template <class M>
    void add_attribute(std::string name, M T::*member, bool required) {
        config_detail::Members::Member added{.name = std::move(name),
                                             .required = required,
                                             .offset = offset_of(member),
                                             .decode = config_detail::decode_member<M>,
                                             .encode = config_detail::encode_member<M>};
        // Maps are blocks with free keys: job files write them as blocks and as attributes, and both work then.
        if constexpr (config_detail::IsMap<M>::value) {
            added.kind = HclSpec::Kind::BlockAttrs;
            added.type = config_detail::TypeText<typename config_detail::IsMap<M>::Item>::text();
        } else {
            added.type = config_detail::TypeText<M>::text();
        }
        members_.add(std::move(added));
    }

    template <class M>
    static size_t offset_of(M T::*member) {
        const T& sample = any_instance();
        return static_cast<size_t>(reinterpret_cast<const std::byte*>(&(sample.*member)) -
                                   reinterpret_cast<const std::byte*>(&sample));
    }
    static const T& any_instance() {
        static const T instance{};
        return instance;
    }
    std::shared_ptr<const config_detail::Members> shared_members() const {
        return std::make_shared<const config_detail::Members>(members_);
    }

    config_detail::Members members_;
};

}  // namespace drover::sdk
