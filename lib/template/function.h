// SPDX-License-Identifier: Apache-2.0
// The interface of template functions. Each functions_*.cpp file defines a table of related functions, and
// functions.h declares those tables.
#pragma once
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "template/sources.h"
#include "template/value.h"

namespace drover::templates {

struct Run;

struct Call {
    Run& run;
    std::vector<Value> args;  // already checked against the parameter types

    size_t size() const { return args.size(); }
    const Value& operator[](size_t i) const { return args[i]; }
    const std::string& text(size_t i) const { return args[i].text(); }
    int64_t integer(size_t i) const { return args[i].integer(); }
    std::span<const Value> from(size_t i) const { return std::span(args).subspan(i); }
};

struct Function {
    std::string_view name;
    // The parameter types, one letter each: v = any value, s = string, i = int, l = int64, f = float64, b =
    // bool, S = []string, L = []interface{}, M = map[string]interface{}, T = map[string]string. A trailing *
    // makes the last parameter variadic.
    std::string_view parameters;
    // The implementation, which throws Failure on error. Null for `and` and `or`, which the evaluator
    // short-circuits itself.
    Value (*call)(Call& call);
};

// Returns the type that a letter of Function::parameters stands for.
const Type* parameter_type(char letter);

// When a template stops waiting for a dependency. With `UntilFetched`, any lookup result is enough, even "not
// found". With `UntilExists`, the data must exist.
enum class Wait { UntilFetched, UntilExists };

// The state of one rendering.
struct Run {
    Sources* sources = nullptr;
    std::set<Dependency> dependencies;
    std::set<std::string> missing;  // labels of unavailable dependencies
    // Adds a dependency to `dependencies` and returns its data, or nullopt if the data does not exist or has
    // not been fetched yet. If the template has to wait for the data, also adds `label` to `missing`.
    std::optional<std::string> fetch(const Dependency& dependency, const std::string& label, Wait wait);

    Value data;  // the initial value of `.` in the template
    Value scratch;
    // Renders a named template to a string.
    std::function<std::string(const std::string& name, const Value& data)> execute;
};

}  // namespace drover::templates
