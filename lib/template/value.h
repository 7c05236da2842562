// SPDX-License-Identifier: Apache-2.0
// Template values. Each carries its Go type, which determines how it prints, compares and converts. Cheap to
// copy. Maps are shared and mutable (`scratch`, `sprig_set`); everything else is immutable. Constructors
// charge the current rendering's budget (budget.h).
#pragma once
#include <concepts>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace drover::templates {

struct Function;
class Value;

enum class Kind : uint8_t { Any, Bool, Int, Uint, Float, Text, List, Map, Struct };

struct Type {
    Kind kind;
    std::string_view name;          // the Go type name, as printf's %T prints it
    const Type* element = nullptr;  // the element type of a list, or the value type of a map
    const Type* key = nullptr;      // the key type of a map
    std::span<const std::string_view> fields = {};
    std::span<const Function> methods = {};       // each method gets the receiver as its first argument
    std::string (*text)(const Value&) = nullptr;  // Go's String() method, if any
    // The underlying type of a named type. For example, ServiceTags is assignable to []string.
    const Type* plain = nullptr;
    bool pointer = false;
    bool strict_keys = false;     // if true, reading a missing map key is an error
    bool untyped_number = false;  // if true, a value is usable as both an integer and a float
};

inline constexpr Type kAny{Kind::Any, "interface {}"};
inline constexpr Type kBool{Kind::Bool, "bool"};
inline constexpr Type kInt{Kind::Int, "int"};
inline constexpr Type kInt64{Kind::Int, "int64"};
inline constexpr Type kUint64{Kind::Uint, "uint64"};
inline constexpr Type kByte{Kind::Uint, "uint8"};
inline constexpr Type kFloat{Kind::Float, "float64"};
inline constexpr Type kText{Kind::Text, "string"};
inline constexpr Type kNumberText{Kind::Text, "json.Number"};
inline constexpr Type kAnyList{Kind::List, "[]interface {}", &kAny};
inline constexpr Type kTextList{Kind::List, "[]string", &kText};
inline constexpr Type kIntList{Kind::List, "[]int", &kInt};
inline constexpr Type kAnyMap{Kind::Map, "map[string]interface {}", &kAny, &kText};
inline constexpr Type kTextMap{Kind::Map, "map[string]string", &kText, &kText};
inline constexpr Type kKeyedMap{Kind::Map, "map[interface {}]interface {}", &kAny, &kAny};

// The order in which Go prints the keys of a map.
struct KeyOrder {
    using is_transparent = void;
    bool operator()(const Value& a, const Value& b) const;
    bool operator()(const Value& a, std::string_view b) const;
    bool operator()(std::string_view a, const Value& b) const;
};

using List = std::vector<Value>;
using Map = std::map<Value, Value, KeyOrder>;

class Value {
 public:
    Value() = default;  // a missing value, which prints as <no value>
    Value(std::same_as<bool> auto yes) : type_(&kBool), data_(yes) {}
    Value(int number) : type_(&kInt), data_(int64_t{number}) {}
    Value(int64_t number, const Type& type = kInt64) : type_(&type), data_(number) {}
    Value(uint64_t number, const Type& type = kUint64) : type_(&type), data_(number) {}
    Value(double number) : type_(&kFloat), data_(number) {}
    Value(std::string text, const Type& type = kText);
    Value(std::string_view text) : Value(std::string(text)) {}
    Value(const char* text) : Value(std::string(text)) {}
    Value(List items, const Type& type = kAnyList);
    Value(Map entries, const Type& type = kAnyMap);
    Value(const std::vector<std::string>& texts);

    // Returns a typed nil.
    static Value nil(const Type& type = kAny);

    bool exists() const { return type_ != nullptr; }
    // True for a missing value or a nil of any type.
    bool is_nil() const { return data_.index() == 0; }
    const Type& type() const { return type_ ? *type_ : kAny; }
    Kind kind() const { return type().kind; }
    bool is(const Type& type) const { return type_ == &type; }

    // Each of these accessors throws std::bad_variant_access if the value is of another kind.
    bool boolean() const { return std::get<bool>(data_); }
    int64_t integer() const { return std::get<int64_t>(data_); }
    uint64_t unsigned_integer() const { return std::get<uint64_t>(data_); }
    double real() const { return std::get<double>(data_); }
    const std::string& text() const { return *std::get<std::shared_ptr<const std::string>>(data_); }
    // Returns a list's elements or a struct's fields in order. Empty for nil.
    const List& items() const;
    // Returns a struct's named fields. Unlike items(), omits hidden values that only the struct's methods
    // use.
    std::span<const Value> fields() const;
    const Map& entries() const;
    // Returns the map that all copies of this value share.
    Map& mutable_entries() const { return *std::get<std::shared_ptr<Map>>(data_); }

    // Looks up a string key or struct field. Returns null if it is absent.
    const Value* find(std::string_view name) const;
    // Returns this value's data with its Go type changed to `type`, which must be of the same `Kind`.
    Value as(const Type& type) const;
    // Returns the address of a list's or map's shared storage, or null for other values.
    const void* identity() const;

 private:
    const Type* type_ = nullptr;
    std::variant<std::monostate, bool, int64_t, uint64_t, double, std::shared_ptr<const std::string>,
                 std::shared_ptr<const List>, std::shared_ptr<Map>>
        data_;
};

// Truthiness as in `if`: false, 0, nil and empty strings and collections are false.
bool truth(const Value& value);
// Returns a type's zero value, such as "", 0 or nil.
Value zero(const Type& type);
// Converts a signed or unsigned integer to int64. Large values wrap, as in Go.
int64_t as_int64(const Value& value);
bool is_integer(const Value& value);
bool is_number(const Value& value);
double as_float(const Value& value);
// Compares two values recursively, like Go's reflect.DeepEqual.
bool deep_equal(const Value& a, const Value& b, int depth = 0);

// The exception for parse and evaluation errors. The `Template` class catches it and returns an error Result.
struct Failure {
    std::string message;
};

}  // namespace drover::templates
