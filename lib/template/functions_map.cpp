// SPDX-License-Identifier: Apache-2.0
// consul-template's functions over maps.
#include <fmt/format.h>

#include "template/functions.h"
#include "template/maps.h"
#include "template/print.h"

namespace drover::templates {
namespace {

// Stores a value at a path such as "a/b/c", creating nested maps.
void explode_into(std::string_view function, const Value& root, const std::string& path, const Value& value) {
    auto map = root;
    size_t from = 0;
    for (auto slash = path.find('/'); slash != path.npos; slash = path.find('/', from)) {
        const Value name(path.substr(from, slash - from));
        if (!map.find(name.text())) put(map, name, Map());
        const auto next = *map.find(name.text());
        if (!next.is(kAnyMap))
            throw Failure{fmt::format("{}: not a map: {}: {} already has value {}", function,
                                      go_quoted(path.substr(from)), go_quoted(name.text()),
                                      printf("%q", {&next, 1}))};
        map = next;
        from = slash + 1;
    }
    if (from < path.size()) put(map, path.substr(from), value);
}

Value explode_pairs(Call& c) {
    const Value out = Map();
    for (const auto& pair : c[0].items()) {
        if (pair.type().name != "*dependency.KeyPair")
            throw Failure{fmt::format("wrong type for value; expected []*dependency.KeyPair; got {}",
                                      c[0].type().name)};
        explode_into("explode", out, pair.find("Key")->text(), *pair.find("Value"));
    }
    return out;
}

Value explode_map(Call& c) {
    const Value out = Map();
    for (const auto& [key, value] : c[0].entries()) explode_into("explodeMap", out, key.text(), value);
    return out;
}

template <Prefer kPrefer>
Value merged(Call& c) {
    const auto into = c[0].is_nil() ? Value(Map()) : c[0];
    merge(into, c[1], kPrefer);
    return into;
}

constexpr Function kMapFunctions[] = {
    {"explode", "v", explode_pairs},
    {"explodeMap", "M", explode_map},
    {"mergeMap", "MM", merged<Prefer::Existing>},
    {"mergeMapWithOverride", "MM", merged<Prefer::New>},
};

}  // namespace

FunctionTable map_functions() {
    return kMapFunctions;
}

}  // namespace drover::templates
