// SPDX-License-Identifier: Apache-2.0
// The immutable syntax tree of a template.
#pragma once
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "template/value.h"

namespace drover::templates {

struct Pipeline;

// An operand of a command.
struct Operand {
    enum Kind { Call, Pipe, Variable, Field, Dot, Nil, Bool, Number, Text } kind = Nil;
    size_t at = 0;
    std::string source;              // the operand's text in the template, such as `$x.a` or `1e3`
    std::vector<std::string> names;  // fields or methods accessed on the operand: a and b in `$x.a.b`
    const Function* function = nullptr;
    std::shared_ptr<const Pipeline> pipe;
    // The value, if the operand is a literal. A number is also stored in each field below that can represent
    // it.
    Value value;
    std::optional<int64_t> integer;
    std::optional<uint64_t> unsigned_integer;
    std::optional<double> real;
};

struct Command {
    size_t at = 0;
    std::vector<Operand> operands;
};

struct Pipeline {
    size_t at = 0;
    std::vector<std::string> variables;  // the variables being assigned, as in `$i, $x := ...`
    bool declares = false;               // true for :=, false for =
    std::vector<Command> commands;
};

struct Statement {
    enum Kind { Text, Print, If, With, Range, Invoke, Break, Continue } kind = Text;
    size_t at = 0;
    std::string text;  // literal text, or the name of the invoked template
    Pipeline pipeline;
    std::vector<Statement> body;
    std::vector<Statement> otherwise;
};

struct Syntax {
    std::string source;
    std::map<std::string, std::vector<Statement>> definitions;  // by name; the main template is ""
};

// These reconstruct a syntax node's source text, for error messages.
std::string source_of(const Operand& operand);
std::string source_of(const Command& command);
std::string source_of(const Pipeline& pipeline);

}  // namespace drover::templates
