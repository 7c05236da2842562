// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/root_guard.h"

#include <algorithm>
#include <cstdlib>
#include <span>

namespace drover::sdk {
namespace {

// A runtime's few own settings, such as PATH, can equal the job's by chance or by the job's choice. An agent
// sets far more variables than this for every task, so a driver that copies the environment exceeds it.
constexpr size_t kCoincidentVariablesMax = 7;

std::string_view program_name(std::string_view path) {
    return path.substr(path.rfind('/') + 1);
}

}  // namespace

RootGuard::RootGuard(const TaskConfig& task, uid_t plugin_uid)
    : level_(task.isolation),
      plugin_uid_(plugin_uid),
      job_env_(level_ == Isolation::Privileged ? StringMap() : task.env) {}

bool RootGuard::applies_to(const std::optional<ProcessUser>& user) const {
    return level_ != Isolation::Privileged && (user ? user->uid : plugin_uid_) == 0;
}

Status RootGuard::check_start(const ProcessSpec& spec) const {
    return applies_to(spec.user) ? check_environment(spec.command, spec.env) : Status();
}

Status RootGuard::check_exec(const ExecProgram& program, const ExecRequest& request) const {
    if (!applies_to(program.user)) return {};
    // A program that enters the task's confinement has the job's command among its arguments instead.
    const bool is_jobs_command = !request.command.empty() &&
                                 program_name(program.command) == program_name(request.command.front()) &&
                                 std::ranges::equal(program.args, std::span(request.command).subspan(1));
    if (is_jobs_command) return refusal("run the job's command as root on the host");
    return check_environment(program.command, program.env);
}

Status RootGuard::check_environment(const std::string& command, const std::vector<std::string>& env) const {
    size_t shared = 0;
    bool controls_loader = false;
    for (const std::string& entry : env) {
        const size_t name_end = entry.find('=');
        const auto found = job_env_.find(entry.substr(0, name_end));
        if (found == job_env_.end() || entry.substr(name_end + 1) != found->second) continue;
        // A task without an image inherits the agent's environment, as the plugin does.
        if (const char* own = std::getenv(found->first.c_str()); own && found->second == own) continue;
        ++shared;
        controls_loader |= entry.starts_with("LD_");
    }
    const bool is_copy = shared > kCoincidentVariablesMax || (shared > 1 && shared == job_env_.size());
    if (!is_copy && !controls_loader) return {};
    return refusal(fmt::format("give the job's environment to {}, which runs as root on the host", command));
}

Error RootGuard::refusal(std::string_view what) const {
    return make_error(
        Code::PermissionDenied,
        "the driver would {}, and the isolation level {} forbids that. Its author should pass the "
        "job's input only to the payload of an sdk::RuntimeDriver, or run the process as sdk::task_user()",
        what, isolation_name(level_));
}

}  // namespace drover::sdk
