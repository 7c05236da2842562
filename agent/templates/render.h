// SPDX-License-Identifier: Apache-2.0
// Renders one `template` block and writes its file, with what is known now. Blocking: for the pool.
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

// What the templates of one task see of it and of its machine.
struct TemplateTask {
    std::string alloc_dir;  // on the host
    std::string name;       // of the task, and of its folder there
    std::string job_namespace;
    // A variable of the task's environment; node.*, attr.* and meta.* of the node.
    std::function<std::optional<std::string>(std::string_view name)> variable;
    // ${...} in a path: there NOMAD_TASK_DIR and its like are seen from the task's folder: "local",
    // "../alloc".
    std::function<std::string(const std::string& text)> host_path;
    std::vector<std::string> denied;  // functions
    bool confined = true;             // to the allocation's directory
};

// When the file that a template names was last changed, as a text; empty when there is none. Blocking.
std::string file_version(const std::string& name, const TemplateTask& task);

using TemplateAnswers = std::map<templates::Dependency, templates::DependencyData>;

struct TemplateOutput {
    std::string text;
    TemplateAnswers read;       // all data that it asked for, also before an error
    std::string vault_token;    // if it read VAULT_TOKEN
    bool lacks_secret = false;  // it read an identity or a secret block's value that the environment lacks
    std::vector<std::string> missing;
    std::string error;
};
TemplateOutput render_template(const model::Template& block, const TemplateTask& task,
                               const TemplateAnswers& answers);

// Replaces the block's file atomically. Returns false if it already had this text.
Result<bool> write_template(const model::Template& block, const TemplateTask& task, const std::string& text);
// Returns the modification time of the block's file in unix ns, if it exists.
std::optional<int64_t> template_written_at(const model::Template& block, const TemplateTask& task);

// What the file of a block with `env = true` says. Errors are in Nomad's words.
Result<std::map<std::string, std::string>> template_environment(const model::Template& block,
                                                                const TemplateTask& task);

}  // namespace drover::agent
