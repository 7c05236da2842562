// SPDX-License-Identifier: Apache-2.0
// Renders one `template` block from the data fetched so far, and writes its file. All calls block.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/templates/template_watcher.h"

namespace drover::model {
class Template;
}

namespace drover::agent {

// The task and node context for rendering.
struct TemplateTask {
    std::string alloc_dir;  // on the host
    std::string name;       // name of the task and of its directory
    std::string job_namespace;
    // Looks up a task environment variable, or node.*, attr.* or meta.*.
    std::function<std::optional<std::string>(std::string_view name)> variable;
    // Interpolates a path. NOMAD_TASK_DIR and similar variables expand relative to the task directory:
    // "local", "../alloc".
    std::function<std::string(const std::string& text)> host_path;
    std::vector<std::string> denied;  // names of forbidden functions
    bool confined = true;             // restricts file access to the allocation directory
    bool has_mounted_files = false;   // the driver mounts single files of the task directory
};

// Returns a string of the file's inode, size and modification time, or an empty one if it is missing.
std::string file_version(const std::string& name, const TemplateTask& task);

using TemplateAnswers = std::map<templates::Dependency, templates::DependencyData>;

struct TemplateOutput {
    std::string text;
    TemplateAnswers read;     // all dependencies that were read, even if rendering failed
    std::string vault_token;  // the value of VAULT_TOKEN, if the template read it
    // True if the template tried to read a workload identity or a `secret` block's value, but the task's
    // environment did not contain it.
    bool lacks_secret = false;
    std::vector<std::string> missing;
    std::string error;
};
TemplateOutput render_template(const model::Template& block, const TemplateTask& task,
                               const TemplateAnswers& answers);

// Replaces the block's file atomically. Returns false if it already had this text.
Result<bool> write_template(const model::Template& block, const TemplateTask& task, const std::string& text);
// Returns the modification time of the block's file in unix ns, if it exists.
std::optional<int64_t> template_written_at(const model::Template& block, const TemplateTask& task);

// Reads the variables from the file of a block with `env = true`. Error messages match Nomad's.
Result<std::map<std::string, std::string>> template_environment(const model::Template& block,
                                                                const TemplateTask& task);

}  // namespace drover::agent
