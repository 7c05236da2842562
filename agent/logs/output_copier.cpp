// SPDX-License-Identifier: Apache-2.0
#include "agent/logs/output_copier.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>

#include <algorithm>
#include <memory>
#include <span>

#include "base/files.h"
#include "base/launch.h"
#include "cgroup/cgroup.h"

namespace drover::agent {
namespace {

using logd::OutputCommand, logd::OutputState;

// Returns the copier's PID, 0 if it is in another PID namespace, or nothing if none runs.
std::optional<pid_t> copier_pid(const UniqueFd& state) {
    struct flock lock {};
    lock.l_type = F_WRLCK;
    if (::fcntl(state.get(), F_GETLK, &lock) != 0 || lock.l_type == F_UNLCK) return std::nullopt;
    return lock.l_pid;
}

Status copy_path(const std::string& text, std::span<char> field) {
    if (text.size() >= field.size()) return Error::from_errno("the path", ENAMETOOLONG);
    text.copy(field.data(), text.size());
    return {};
}

Status write_command_field(const UniqueFd& state, size_t offset, OutputCommand value) {
    if (::pwrite(state.get(), &value, sizeof value, static_cast<off_t>(offset)) < 0)
        return Error::from_errno("write the copier's state");
    return {};
}

std::string output_error(const OutputState& state) {
    switch (const int number = state.report.error_number) {
        case 0:
            return "";
        case ELOOP:
            return "the path contains a symbolic link; name the link's target instead";
        case ENODEV:
            return "it is not a regular file";
        case EACCES:
            return fmt::format("permission denied for the task's user, ID {}", state.spec.uid);
        default:
            return std::strerror(number);
    }
}

// Returns when the new process holds the lock, or has exited.
Status start_copier(const OutputCopier& copier) {
    const std::vector<std::string> environment;
    Launch process;
    process.argv = {"drover-logd", "output", copier.state_path};
    process.file = copier.binary;
    process.environment = &environment;
    process.descriptors = {-1, -1, -1};
    process.work_dir = "/";
    process.join = Join::IfPossible;
    if (!copier.cgroup.empty())
        if (const auto group = cgroup::Cgroup::create(copier.cgroup))
            process.cgroup_files = group->join_files();
    DROVER_TRY(const Launched first, launch(process));
    TEMP_FAILURE_RETRY(::waitpid(first.pid, nullptr, 0));  // it only forks the process that stays
    return {};
}

}  // namespace

Status OutputCopier::configure(const OutputTarget& target) const {
    const auto state = std::make_unique<OutputState>();
    auto& spec = state->spec;
    state->magic = logd::kOutputMagic;
    spec.uid = target.uid;
    spec.gid = target.gid;
    spec.group_count = static_cast<uint32_t>(std::min<size_t>(target.groups.size(), logd::kOutputGroupsMax));
    std::copy_n(target.groups.begin(), spec.group_count, spec.groups);
    DROVER_CHECK(copy_path(target.volume, spec.volume));
    DROVER_CHECK(copy_path(target.path, spec.path));
    DROVER_CHECK(copy_path(target.shared_dir, spec.shared_dir));
    DROVER_CHECK(copy_path(target.task, spec.task));
    DROVER_CHECK(make_dirs(state_path.substr(0, state_path.rfind('/')), 0700));
    return write_file_durable(state_path, {reinterpret_cast<const char*>(state.get()), sizeof *state});
}

Result<OutputProgress> OutputCopier::drive(OutputCommand command) const {
    const UniqueFd file(::open(state_path.c_str(), O_RDWR | O_CLOEXEC));
    if (!file) return Error::from_errno("open the copier's state");
    const bool runs = copier_pid(file).has_value();  // before the report, which is final if it has exited
    const auto state = std::make_unique<OutputState>();
    if (::pread(file.get(), state.get(), sizeof *state, 0) != sizeof *state ||
        state->magic != logd::kOutputMagic)
        return make_error(Code::DataLoss, "{} is damaged", state_path);
    if (state->command != command) {
        state->report.completed = OutputCommand::None;
        DROVER_CHECK(write_command_field(file, offsetof(OutputState, report.completed), OutputCommand::None));
        DROVER_CHECK(write_command_field(file, offsetof(OutputState, command), command));
    }
    const bool completed = state->report.completed == command;
    if (!runs && !completed) DROVER_CHECK(start_copier(*this));
    return OutputProgress{completed && !runs, state->report.opened != 0, output_error(*state)};
}

void OutputCopier::kill() const {
    const UniqueFd file(::open(state_path.c_str(), O_RDWR | O_CLOEXEC));
    if (const pid_t pid = copier_pid(file).value_or(0); pid > 0) ::kill(pid, SIGKILL);
}

}  // namespace drover::agent
