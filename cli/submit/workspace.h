// SPDX-License-Identifier: Apache-2.0
// Decides where a run starts, and which script is sent with it.
#pragma once
#include <string>

#include "cli/submit/run_spec.h"

namespace drover::cli {

// Fails unless a job can hold the text. `what` names it.
Status check_utf8(std::string_view what, const std::string& text);
bool has_script_extension(const std::string& path);

// Sets the working directory, the script and the absolute output path for a run that is submitted from
// `directory`, which must be free of symbolic links. Returns a line for the user, or an empty string if the
// run starts in that directory.
Result<std::string> choose_workspace(const model::Namespace& ns, const std::string& directory, RunSpec& spec);

}  // namespace drover::cli
