// SPDX-License-Identifier: Apache-2.0
// Declares the template functions, with one table for each group of related functions.
#pragma once
#include <span>
#include <vector>

#include "template/function.h"

namespace drover::templates {

using FunctionTable = std::span<const Function>;

FunctionTable builtin_functions();  // Go's text/template built-ins

// Functions compatible with consul-template.
FunctionTable text_functions();
FunctionTable encoding_functions();
FunctionTable number_functions();
FunctionTable map_functions();
FunctionTable environment_functions();
FunctionTable nomad_functions();
FunctionTable consul_functions();
FunctionTable vault_functions();

FunctionTable sprig_text_functions();
FunctionTable sprig_list_functions();
FunctionTable sprig_value_functions();
FunctionTable sprig_path_functions();
FunctionTable sprig_secret_functions();

// Returns all functions available to a job's `template` block. They read external data, so Template::render()
// needs a non-null `sources`.
std::vector<FunctionTable> job_functions();

}  // namespace drover::templates
