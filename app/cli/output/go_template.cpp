// SPDX-License-Identifier: Apache-2.0
#include "cli/output/go_template.h"

#include "base/clock.h"
#include "proto/model/model.pb.h"
#include "template/go_time.h"
#include "template/json.h"
#include "template/template.h"

namespace drover::cli {
namespace {

using templates::Kind;
using templates::Type;

// Whether a number is whole in Go the JSON does not say.
constexpr Type kWhole{.kind = Kind::Int, .name = "number", .untyped_number = true};
constexpr Type kFraction{.kind = Kind::Float, .name = "number", .untyped_number = true};
constexpr Type kList{.kind = Kind::List, .name = "list", .element = &templates::kAny};
constexpr Type kMap{.kind = Kind::Map, .name = "map", .element = &templates::kAny, .key = &templates::kText};
constexpr Type kObject{.kind = Kind::Map,
                       .name = "object",
                       .element = &templates::kAny,
                       .key = &templates::kText,
                       .strict_keys = true};
// The API encodes some unset times as null.
constexpr templates::Function kUnsetTimeMethods[] = {
    {"IsZero", "", [](templates::Call&) -> templates::Value { return true; }},
    {"Unix", "", [](templates::Call&) -> templates::Value { return templates::kZeroTimeSeconds; }}};
constexpr Type kNull{.kind = Kind::Map,
                     .name = "nil",
                     .element = &templates::kAny,
                     .key = &templates::kText,
                     .methods = kUnsetTimeMethods,
                     .text = [](const templates::Value&) { return std::string("<nil>"); }};

// In the API's own objects every key is the name of a Go field, and all are there: another name is a mistake.
// Maps that people fill (meta, env, attributes) look different; there a name may be missing.
bool has_fixed_fields(const model::MapValue& object) {
    bool lower = false;
    for (const auto& [key, value] : object.fields()) {
        if (key.empty() || !std::isupper(static_cast<unsigned char>(key[0]))) return false;
        for (const unsigned char c : key) {
            if (!std::isalnum(c)) return false;
            lower |= std::islower(c) != 0;
        }
    }
    return lower;
}

// Nested as deep as the JSON was, which has a limit.
templates::Value converted(const model::Value& value) {
    switch (value.kind_case()) {
        case model::Value::kBoolValue:
            return value.bool_value();
        case model::Value::kIntValue:
            return {int64_t{value.int_value()}, kWhole};
        case model::Value::kDoubleValue:
            return templates::Value(value.double_value()).as(kFraction);
        case model::Value::kNumberText:
            return {value.number_text(), templates::kNumberText};
        case model::Value::kStringValue:
            return templates::timestamp_or_text(value.string_value());
        case model::Value::kListValue: {
            templates::List items;
            for (const auto& item : value.list_value().values()) items.push_back(converted(item));
            return {std::move(items), kList};
        }
        case model::Value::kMapValue: {
            templates::Map entries;
            for (const auto& [name, item] : value.map_value().fields())
                entries.emplace(name, converted(item));
            return {std::move(entries), has_fixed_fields(value.map_value()) ? kObject : kMap};
        }
        default:
            return templates::Value::nil(kNull);
    }
}

// Gives sprig's functions the clock and the environment.
class ProcessSources final : public templates::Sources {
 public:
    Result<templates::DependencyData> lookup(const templates::Dependency&) override { return unavailable(); }
    Result<std::vector<InterfaceAddress>> addresses() override { return unavailable(); }
    std::optional<std::string> environment(std::string_view name) override {
        const char* value = std::getenv(std::string(name).c_str());
        return value ? std::optional<std::string>(value) : std::nullopt;
    }
    int64_t now() override { return unix_now(); }
    std::string job_namespace() override { return ""; }

 private:
    static Error unavailable() { return {Code::Unimplemented, "only available in a job's template"}; }
};

// Formats a time, or Unix seconds.
templates::Value sprig_date(templates::Call& c) {
    constexpr int64_t kSecondsMax = INT64_MAX / kSecond;
    const bool is_seconds = is_integer(c[1]) && !c[1].is(templates::kTime);
    return templates::format_time(
        is_seconds ? std::clamp(as_int64(c[1]), -kSecondsMax, kSecondsMax) * kSecond : time_of(c[1]),
        c.text(0));
}

constexpr templates::JsonStyle kPlain{.indent = "", .escape_html = false};
constexpr templates::Function kFunctions[] = {
    {"sprig_date", "sv", sprig_date},
    {"sprig_env", "s",
     [](templates::Call& c) -> templates::Value {
         return c.run.sources->environment(c.text(0)).value_or("");
     }},
    {"sprig_now", "",
     [](templates::Call& c) -> templates::Value {
         return {c.run.sources->now(), templates::kTime};
     }},
    {"json", "v", [](templates::Call& c) -> templates::Value { return to_json(c[0], kPlain); }},
    {"toJSON", "v", [](templates::Call& c) -> templates::Value { return to_json(c[0], kPlain); }}};

}  // namespace

Result<std::string> render_template(std::string_view text, const model::Value& data) {
    DROVER_TRY(auto parsed,
               templates::Template::parse(
                   std::string(text), {},
                   {templates::builtin_functions(), kFunctions, templates::sprig_text_functions(),
                    templates::sprig_list_functions(), templates::sprig_value_functions(),
                    templates::sprig_path_functions(), templates::sprig_secret_functions()}));
    ProcessSources sources;
    DROVER_TRY(auto out, parsed.render(&sources, converted(data)));
    return std::move(out.text);
}

}  // namespace drover::cli
