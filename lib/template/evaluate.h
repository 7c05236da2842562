// SPDX-License-Identifier: Apache-2.0
// Evaluates a parsed template. It does no I/O: functions get external data through `run`.
#pragma once
#include <string>

#include "template/function.h"
#include "template/syntax.h"

namespace drover::templates {

// What happens when a template reads a missing map key.
enum class MissingKey { Empty, Error };

// Executes a parsed template and returns its output. On error, throws Failure with a message in Go's format:
// `template: :2:7: executing "" at <parseInt "x">: error calling parseInt: ...`.
std::string evaluate(const Syntax& syntax, const Value& data, MissingKey missing_key, Run& run);

}  // namespace drover::templates
