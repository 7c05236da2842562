// SPDX-License-Identifier: Apache-2.0
// What functions of templates look like, and what they may use. Each family has a table in a file of its own
// (functions_*.cpp); functions.h lists the tables.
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
    std::vector<Value> args;  // each of the type that its parameter has

    size_t size() const { return args.size(); }
    const Value& operator[](size_t i) const { return args[i]; }
    const std::string& text(size_t i) const { return args[i].text(); }
    int64_t whole(size_t i) const { return args[i].integer(); }
    std::span<const Value> from(size_t i) const { return std::span(args).subspan(i); }
};

struct Function {
    std::string_view name;
    // A letter for each parameter's type: v any value, s string, i int, l int64, f float64, b bool, S
    // []string, L []interface {}, M map[string]interface {}, T map[string]string. A * behind the last: any
    // number of these.
    std::string_view parameters;
    // Throws Failure. `and` and `or` have none: the evaluator looks at no more of their arguments than it
    // must.
    Value (*call)(Call& call);
};

// Whether rendering waits until there is something by that name, or takes its absence for an answer.
enum class Wait { ForAnswer, ForThing };

// One rendering: what it asked, and what it keeps from action to action.
struct Run {
    Sources* sources = nullptr;
    std::set<Dependency> asked;
    std::set<std::string> missing;  // in words
    // What the answer says; nothing while it is missing, or when there is no such thing.
    std::optional<std::string> ask(const Dependency& question, const std::string& words, Wait wait);

    Value data;  // what the template began with as its dot
    Value scratch;
    // A part of the template as text.
    std::function<std::string(const std::string& name, const Value& data)> execute;
};

}  // namespace drover::templates
