// SPDX-License-Identifier: Apache-2.0
// What templates work with: values that know their Go type, since what a template prints, compares and may
// pass to a function depends on it. Cheap to copy. Maps are shared and can be changed (`scratch`,
// `sprig_set`); all else is fixed. Constructors charge the current rendering (budget.h).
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
    std::string_view name;          // as %T prints it
    const Type* element = nullptr;  // of lists and maps
    const Type* key = nullptr;      // of maps
    std::span<const std::string_view> fields = {};
    std::span<const Function> methods = {};       // each takes the value itself first
    std::string (*text)(const Value&) = nullptr;  // Go's String(): how the value prints itself
    // A name of its own for this other type: a []string called ServiceTags may go where a []string is wanted.
    const Type* plain = nullptr;
    bool pointer = false;
    bool complete = false;  // a map to ask for an entry that it lacks is a mistake
    bool either =
        false;  // a number that was read where nobody said whether it is whole: it may be used as both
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
    Value() = default;  // nothing at all: prints <no value>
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

    // A nil of the type.
    static Value nil(const Type& type = kAny);

    bool exists() const { return type_ != nullptr; }
    // Nothing, or a nil of any type.
    bool is_nil() const { return data_.index() == 0; }
    const Type& type() const { return type_ ? *type_ : kAny; }
    Kind kind() const { return type().kind; }
    bool is(const Type& type) const { return type_ == &type; }

    // Each for its kind only.
    bool boolean() const { return std::get<bool>(data_); }
    int64_t integer() const { return std::get<int64_t>(data_); }
    uint64_t natural() const { return std::get<uint64_t>(data_); }
    double real() const { return std::get<double>(data_); }
    const std::string& text() const { return *std::get<std::shared_ptr<const std::string>>(data_); }
    // Of a list, or the fields of a struct in their order; empty when it is nil.
    const List& items() const;
    // Those of a struct that have names: what stands behind them is for its methods.
    std::span<const Value> fields() const;
    const Map& entries() const;
    // The one that all copies share.
    Map& changed() const { return *std::get<std::shared_ptr<Map>>(data_); }

    // An entry of a map with texts as keys, or a field: nullptr when there is none.
    const Value* find(std::string_view name) const;
    // As text, list or map, under another type of the same kind.
    Value as(const Type& type) const;
    // Where it is kept: two maps that are one have the same.
    const void* identity() const;

 private:
    const Type* type_ = nullptr;
    std::variant<std::monostate, bool, int64_t, uint64_t, double, std::shared_ptr<const std::string>,
                 std::shared_ptr<const List>, std::shared_ptr<Map>>
        data_;
};

// As `if` sees it: false, 0, "", nil and what is empty are no.
bool truth(const Value& value);
// What an absent entry of a map with such entries is: "", 0, a nil.
Value zero(const Type& type);
// A whole number of either sign as an int64; too large ones wrap, as in Go.
int64_t whole(const Value& value);
bool is_whole(const Value& value);
bool is_number(const Value& value);
double as_real(const Value& value);
// Go's reflect.DeepEqual.
bool deep_equal(const Value& a, const Value& b, int depth = 0);

// What a template or a function finds wrong; Go's text. Thrown within the room only.
struct Failure {
    std::string message;
};

}  // namespace drover::templates
