// SPDX-License-Identifier: Apache-2.0
// Template functions for the task's environment, files and time, and the scratch store.
#include <fmt/format.h>

#include "base/clock.h"
#include "template/functions.h"
#include "template/go_time.h"
#include "template/maps.h"
#include "template/print.h"
#include "template/sockaddr.h"
#include "template/spew.h"
#include "template/text.h"

namespace drover::templates {
namespace {

Value must_env(Call& c) {
    const auto value = c.run.sources->environment(c.text(0)).value_or("");
    if (value.empty()) throw Failure{fmt::format("required environment variable {} is empty", c.text(0))};
    return value;
}

Value file(Call& c) {
    if (c.text(0).empty()) return "";
    const auto path = trim_space(c.text(0));
    return c.run
        .fetch({.kind = Dependency::Kind::File, .name = path}, fmt::format("file({})", path),
               Wait::UntilExists)
        .value_or("");
}

Value timestamp(Call& c) {
    const auto now = c.run.sources->now();
    if (c.size() == 0) return format_time(now, "2006-01-02T15:04:05Z07:00");
    if (c.size() > 1)
        throw Failure{
            fmt::format("timestamp: wrong number of arguments, expected 0 or 1, but got {}", c.size())};
    return c.text(0) == "unix" ? std::to_string(now / kSecond) : format_time(now, c.text(0));
}

Value sockaddr_address(Call& c) {
    if (c.size() != 1)
        throw Failure{fmt::format("sockaddr: wrong number of arguments, expected 1, but got {}", c.size())};
    return value_of(expand_sockaddr("{{ " + c.text(0) + " }}", value_of(c.run.sources->addresses())));
}

Value execute_template(Call& c) {
    if (c.size() > 2)
        throw Failure{
            fmt::format("executeTemplate: wrong number of arguments, expected 1 or 2, but got {}", c.size())};
    return c.run.execute(c.text(0), c.size() == 2 ? c[1] : Value());
}

Value refused(Call&) {
    throw Failure{
        "is not available: templates cannot run programs or write files other than their destination"};
}

// ---- `scratch`, a key-value store that templates can modify

// Returns the named scratch map, creating it if needed.
Value inner_map(Call& c, const Value& name) {
    const auto* there = c[0].find(name.text());
    if (!there) put(c[0], name, Map());
    const auto map = *c[0].find(name.text());
    if (!map.is(kAnyMap)) throw Failure{fmt::format("{} is not a map", go_quoted(name.text()))};
    return map;
}

template <bool kOverwrite>
Value set(Call& c) {
    if (kOverwrite || !c[0].find(c.text(1))) put(c[0], c[1], c[2]);
    return "";
}

template <bool kOverwrite>
Value map_set(Call& c) {
    const auto map = inner_map(c, c[1]);
    if (kOverwrite || !map.find(c.text(2))) put(map, c[2], c[3]);
    return "";
}

Value map_values(Call& c) {
    const auto* map = c[0].find(c.text(1));
    if (!map || !map->is(kAnyMap)) return Value::nil(kAnyList);
    List out;
    for (const auto& [key, value] : map->entries()) out.push_back(value);
    return out;
}

Value get(Call& c) {
    const auto* value = c[0].find(c.text(1));
    return value ? *value : Value();
}

constexpr Function kScratchMethods[] = {
    {"Key", "s", [](Call& c) -> Value { return c[0].find(c.text(1)) != nullptr; }},
    {"Get", "s", get},
    {"Set", "sv", set<true>},
    {"SetX", "sv", set<false>},
    {"MapSet", "ssv", map_set<true>},
    {"MapSetX", "ssv", map_set<false>},
    {"MapValues", "s", map_values},
};
constexpr Type kScratch{.kind = Kind::Map,
                        .name = "*template.Scratch",
                        .element = &kAny,
                        .key = &kText,
                        .methods = kScratchMethods};

Value scratch(Call& c) {
    if (!c.run.scratch.exists()) c.run.scratch = {Map(), kScratch};
    return c.run.scratch;
}

constexpr Function kEnvironmentFunctions[] = {
    {"env", "s", [](Call& c) -> Value { return c.run.sources->environment(c.text(0)).value_or(""); }},
    {"envOrDefault", "ss",
     [](Call& c) -> Value { return c.run.sources->environment(c.text(0)).value_or(c.text(1)); }},
    {"mustEnv", "s", must_env},
    {"file", "s", file},
    {"timestamp", "s*", timestamp},
    {"sockaddr", "s*", sockaddr_address},
    {"scratch", "", scratch},
    {"executeTemplate", "sv*", execute_template},
    {"plugin", "ss*", refused},
    {"writeToFile", "sssss*", refused},
    {"spew_sdump", "v*", [](Call& c) -> Value { return spew_dump(c.args); }},
    {"spew_sprintf", "sv*", [](Call& c) -> Value { return printf(c.text(0), c.from(1)); }},
    // spew_dump and spew_printf do nothing, because their output would go to the agent's stdout.
    {"spew_dump", "v*", [](Call&) -> Value { return ""; }},
    {"spew_printf", "sv*", [](Call&) -> Value { return ""; }},
};

}  // namespace

FunctionTable environment_functions() {
    return kEnvironmentFunctions;
}

}  // namespace drover::templates
