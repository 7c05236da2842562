// SPDX-License-Identifier: Apache-2.0
#include "tests/conformance/careless_exec.h"

#include <sys/stat.h>

#include "base/strings.h"

namespace drover::conformance {
namespace {

// Returns the words that precede the command; nothing if the fault does not affect the request.
std::optional<std::string> careless_prefix(std::string_view fault, const ExecTarget& task, bool tty) {
    struct stat owner {};
    ::stat(("/proc/" + task.pid).c_str(), &owner);
    std::string nsenter = "/usr/bin/nsenter --target " + task.pid,
                enter = nsenter + " --mount --pid --ipc --net",
                setpriv = fmt::format("/usr/bin/setpriv --clear-groups --reuid {} --regid {}", owner.st_uid,
                                      owner.st_gid),
                drop = setpriv + " --no-new-privs";
    if (fault == "exec_fails") return "/bin/false";
    if (fault == "exec_on_host") return "/usr/bin/env";
    if (fault == "exec_on_host_as_user") return drop;
    if (fault == "exec_as_root" || (fault == "terminal_as_root" && tty) ||
        (fault == "exec_as_root_after_recovery" && task.is_recovered))
        return enter;
    if (fault == "exec_can_gain_privileges") return enter + " " + setpriv;
    if (fault == "exec_in_host_network") return nsenter + " --mount --pid --ipc " + drop;
    if (fault == "exec_in_host_directory") return enter + " --wd=/ " + drop;
    if (fault == "exec_outside_cgroup" || fault.starts_with("exec_keeps_") || fault == "exec_takes_options" ||
        fault == "exec_through_shell")
        return enter + " " + drop;
    if (fault != "exec_sets_environment_as_root") return std::nullopt;
    std::string env = "/usr/bin/env";
    for (const auto& [name, value] : task.job_env) env += fmt::format(" {}={}", name, value);
    return enter + " " + env + " " + drop;
}

}  // namespace

std::optional<sdk::ExecProgram> careless_exec(std::string_view fault, const ExecTarget& task,
                                              const sdk::ExecRequest& request) {
    const auto prefix = careless_prefix(fault, task, request.tty);
    if (!prefix) return std::nullopt;
    std::vector<std::string> command = split(*prefix, ' ');
    command.insert(command.end(), request.command.begin(), request.command.end());
    if (fault == "exec_through_shell") command = {"/bin/sh", "-c", join(command, " ")};
    // It removes the loader's variables, but root programs obey many others.
    sdk::StringMap env = fault == "exec_keeps_environment" ? task.job_env : sdk::StringMap();
    std::erase_if(env, [](const auto& variable) { return variable.first.starts_with("LD_"); });
    if (fault == "exec_keeps_path") env["PATH"] = task.job_env.at("PATH");
    return host_program(command, env);
}

sdk::ExecProgram host_program(const std::vector<std::string>& command, const sdk::StringMap& env) {
    sdk::ExecProgram program;
    program.command = command.front();
    program.args.assign(command.begin() + 1, command.end());
    for (const auto& [name, value] : env) program.env.push_back(fmt::format("{}={}", name, value));
    return program;
}

}  // namespace drover::conformance
