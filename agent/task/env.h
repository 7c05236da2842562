// SPDX-License-Identifier: Apache-2.0
// The environment of a task and the interpolation of ${...} in its strings, from the allocation, the node and
// what the driver's isolation makes of the paths. Pure. Used by the env hook.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace drover::model {
class Allocation;
class Node;
class Task;
class TaskGroup;
}  // namespace drover::model

namespace drover::agent {

struct EnvInput {
    const model::Allocation& alloc;  // with its job
    const model::TaskGroup& group;
    const model::Task& task;
    const model::Node& node;
    std::string region;
    std::string alloc_dir;  // as the task sees them
    std::string task_dir;   // .../local
    std::string secrets_dir;
    std::string parent_cgroup;
    std::map<std::string, std::string>
        host_env;  // already filtered; empty when the driver brings its own image
    int64_t deadline_ns = 0;  // Unix time at which the time limit ends; 0 without a limit
    uint32_t resumes = 0;     // see TaskRecord.resumes
};

struct TaskEnv {
    std::map<std::string, std::string> env;  // what the process gets
    // Variables of the job's labels and keys under the names that the job knows, where the process gets
    // another one: NOMAD_PORT_http-alt is NOMAD_PORT_http_alt there.
    std::map<std::string, std::string> as_written;
    std::map<std::string, std::string> secrets;  // of the task's secret blocks: "secret.db.password"
    // Whose "node.datacenter", "attr.cpu.arch" and "meta.rack" are meant; must live as long as this.
    const model::Node* node = nullptr;
    std::string region;
    // The `env` block before interpolation, and the earlier values of the variables that it overrides.
    std::map<std::string, std::string> block = {}, overridden = {};
};

TaskEnv build_env(const EnvInput& input);
// The same variables as a task's, but for what is only its own.
TaskEnv group_env(const model::Allocation& alloc, const model::TaskGroup& group, const model::Node& node,
                  const std::string& region);

// Replaces ${node.x}, ${attr.x}, ${meta.x}, ${secret.x.y}, ${env["X"]}, ${NOMAD_X} (any variable of the
// environment); an unknown one stays as it is. "$${" is a literal "${". Never fails.
std::string interpolate(std::string_view text, const TaskEnv& env);

// Sets a variable, and interpolates the `env` entries that refer to it again. Returns all changed variables.
std::map<std::string, std::string> add_variable(TaskEnv& env, const std::string& name,
                                                const std::string& value);

// Once they are known: what the task's env block makes of them, which the environment has then.
std::map<std::string, std::string> add_secrets(TaskEnv& env, const model::Task& task,
                                               std::map<std::string, std::string> secrets);

// The variables under their HCL names, for the driver's own templates.
std::map<std::string, std::string> hcl_variables(const TaskEnv& env);

// [A-Za-z0-9_], everything else becomes '_'.
std::string env_key(std::string_view text);

// Makes the NOMAD_*_DIR variables relative to the task directory, for paths that the agent itself opens.
TaskEnv with_relative_dirs(TaskEnv env);

}  // namespace drover::agent
