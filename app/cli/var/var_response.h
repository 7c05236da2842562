// SPDX-License-Identifier: Apache-2.0
// Helpers for the `var` commands: writes, conflict messages and output formats.
#pragma once
#include <string>
#include <string_view>

#include "cli/framework/support.h"

namespace drover::model {
class Variable;
}

namespace drover::cli {

std::string variable_path(std::string_view path);  // returns the variable's API path

enum class WriteOutcome { Written, Failed, Conflict };
// Sends a write request, and replaces `variable` with the response. Errors are printed with the prefix
// `lead`. A check-and-set conflict is only returned, for the caller to report.
WriteOutcome write_variable(Invocation& in, api::Client& client, std::string_view method,
                            model::Variable& variable, const api::QueryParams& query, std::string_view lead);
// Like write_variable(), but returns an error instead of printing it.
Result<WriteOutcome> try_write_variable(api::Client& client, std::string_view method,
                                        model::Variable& variable, const api::QueryParams& query);
// Prints why a check-and-set write failed: it expected the modify index `index`, but found the variable
// `current`.
int report_conflict(Invocation& in, const model::Variable& current, uint64_t index);

// Returns the value of -out, which defaults to `on_terminal` on a terminal and to "json" elsewhere. Prints an
// error and returns an empty string if it is invalid.
std::string output_format(Invocation& in, std::string_view on_terminal, std::string_view formats);
int print_variable(Invocation& in, api::Client& client, const model::Variable& variable,
                   const std::string& format);

}  // namespace drover::cli
