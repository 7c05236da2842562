// SPDX-License-Identifier: Apache-2.0
// Writes of variables, what becomes of them, and variables in the formats of -out. For the verbs of `var`.
#pragma once
#include <string>
#include <string_view>

#include "cli/framework/support.h"

namespace drover::model {
class Variable;
}

namespace drover::cli {

std::string variable_path(std::string_view path);  // of the API

enum class Written { Yes, No, InTheWay };
// `variable` becomes what the API answered. A failure is said, `lead` first; InTheWay is not.
Written write_variable(Invocation& in, api::Client& client, std::string_view method,
                       model::Variable& variable, const api::QueryParams& query, std::string_view lead);
// The same, but returns a failure instead of printing it.
Result<Written> try_write_variable(api::Client& client, std::string_view method, model::Variable& variable,
                                   const api::QueryParams& query);
// What is in the way of a write with `index`.
int say_conflict(Invocation& in, const model::Variable& current, uint64_t index);

// -out, or what it is without: `on_terminal` where a person looks on, else "json". Empty after an error,
// which is said.
std::string output_format(Invocation& in, std::string_view on_terminal, std::string_view formats);
int print_variable(Invocation& in, api::Client& client, const model::Variable& variable,
                   const std::string& format);

}  // namespace drover::cli
