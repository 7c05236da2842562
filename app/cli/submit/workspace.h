// SPDX-License-Identifier: Apache-2.0
// Decides where a run starts, and which script is sent with it.
#pragma once
#include <filesystem>

#include <string>

#include "cli/submit/run_spec.h"

namespace drover::cli {

inline constexpr uint64_t kScriptBytesMax = 256u << 10;

struct SharedPath {
    std::string path;  // in the task
    bool read_only = false;
};
// Finds an absolute path in the innermost shared volume. On this machine, a volume's path may be a link.
std::optional<SharedPath> find_shared_path(const model::Namespace& ns, const std::filesystem::path& path);
// Fails for a script that a shell would misread.
Status check_script_text(const std::string& name, const std::string& text);
// Checks the first script that the command names. Returns a line for the user, or an empty string.
Result<std::string> inspect_script(const std::vector<std::string>& command);

// Fails unless a job can hold the text. `what` names it.
Status check_utf8(std::string_view what, const std::string& text);
bool has_script_extension(const std::string& path);

// Sets the working directory, the script and the absolute output path for a run that is submitted from
// `directory`, which must be free of symbolic links. Returns a line for the user, or an empty string if the
// run starts in that directory.
Result<std::string> choose_workspace(const model::Namespace& ns, const std::string& directory, RunSpec& spec);

}  // namespace drover::cli
