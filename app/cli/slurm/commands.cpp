// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/commands.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "base/strings.h"
#include "cli/framework/own_task.h"
#include "cli/framework/profile.h"
#include "cli/job/plain_error.h"
#include "cli/slurm/step_worker.h"
#include "cli/submit/run_spec.h"

namespace drover::cli {
namespace slurm {
namespace {

struct Program {
    std::string_view name, arguments;
    Result<int> (*run)(Call&);
};

constexpr auto kPrograms = std::to_array<Program>({
    {"sbatch", "[SCRIPT [ARGUMENT...]]", sbatch},
    {"srun", "COMMAND [ARGUMENT...]", srun},
    {"salloc", "[COMMAND [ARGUMENT...]]", salloc},
    {"squeue", "", squeue},
    {"sacct", "", sacct},
    {"scancel", "[JOB...]", scancel},
    {"scontrol",
     "show job|node|partition|hostnames|config, update JobId=JOB KEY=VALUE..., or hold|release|requeue "
     "JOB...",
     scontrol},
    {"sinfo", "", sinfo},
    {"sacctmgr", "list user|associations format=account", sacctmgr},
});

Result<int> run_program(const Program& program, Call& call, std::span<const std::string> words) {
    if (program.name == "srun" && words.size() > 1 && words[0] == kGangMemberOption)
        return run_gang_member(words.subspan(1));
    call.options.parse_variables(own_environment());
    DROVER_TRY(call.args, call.options.parse(words));
    if (call.options.has("version")) {
        call.io.line("slurm 22.05.8");  // tools parse this; it is the version that the tests compare with
        return kExitOk;
    }
    if (!call.options.has("help")) return program.run(call);
    call.io.line(fmt::format("Usage: {} [OPTION...] {}\nThis is drover's front end for Slurm's command.",
                             program.name, program.arguments));
    for (const auto& row : option_table())
        if (row_applies(row, program.name))
            call.io.line(fmt::format("\n  {}\n      ({}) {}", join(option_spellings(row), ", "),
                                     handling_name(row.handling), row.note));
    return kExitOk;
}

int run_slurm(const std::vector<std::string>& words, Streams& io) {
    const std::string name = words.empty() ? "" : words[0];
    if (name == "path") {
        std::error_code ignored;
        io.data_line((std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path().parent_path() /
                      "libexec/drover/slurm")
                         .string());
        return kExitOk;
    }
    if (!is_command(name)) {
        const bool asked = name == "-h" || name == "-help" || name == "--help";
        (asked ? io.out : io.err)(
            "Usage: drover slurm path | <command> [<args>...]\n\n"
            "  Runs sbatch, srun, salloc, squeue, sacct, scancel, sinfo or scontrol with\n"
            "  Slurm's options. 'drover slurm path' prints the directory that has these\n"
            "  commands under their own names, for your PATH.\n");
        return asked ? kExitOk : kExitError;
    }
    Call call{name, Options(name), {}, io};
    const auto code =
        run_program(*std::ranges::find(kPrograms, name, &Program::name), call, std::span(words).subspan(1));
    if (!code) call.report(code.error());
    return code.value_or(kExitError);
}

bool writes_errors_into_output_pipe() {
    struct stat out {
    }, err{};
    return ::fstat(STDOUT_FILENO, &out) == 0 && ::fstat(STDERR_FILENO, &err) == 0 && S_ISFIFO(out.st_mode) &&
           out.st_dev == err.st_dev && out.st_ino == err.st_ino;
}

}  // namespace

void Call::warn(std::string_view text) const {
    io.warn_line(fmt::format("{}: warning: {}", command, text));
}

void Call::report(const Error& error) const {
    const auto plain = plain_error(error, command == "sinfo"                          ? "node:read"
                                          : command == "squeue" || command == "sacct" ? "read-job"
                                                                                      : "submit-job");
    io.error_line(fmt::format("{}: error: {}", command, plain.message()), &plain);
}

Status Call::review(bool is_step) const {
    DROVER_TRY(const auto warnings, options.review(is_step));
    // As in `job=$(sbatch x 2>&1 | awk ...)`. Slurm prints nothing for these options, so scripts rely on
    // that.
    if (command == "sbatch" && writes_errors_into_output_pipe()) return {};
    for (const auto& text : warnings) warn(text);
    return {};
}

std::string namespace_of_account(const std::string& account) {
    return replace_all(replace_all(account, "_", "-"), ".", "-");
}

Result<api::Client> connect_to(const std::string& ns) {
    auto options = api::ClientOptions::from_environment();
    if (!ns.empty()) options.namespace_name = ns;
    options.read_timeout_ms = 90'000;
    DROVER_CHECK(apply_profile(options));
    return api::Client::create(std::move(options));
}

bool is_command(std::string_view name) {
    return std::ranges::count(kPrograms, name, &Program::name) > 0;
}

}  // namespace slurm

std::vector<Command> slurm_commands() {
    return {{.name = "slurm",
             .synopsis = "Runs sbatch, srun, squeue, sacct, scancel, sinfo or scontrol",
             .usage = "path | <command> [<args>...]",
             .description =
                 "'drover slurm path' prints the directory that has these commands under their own "
                 "names, for your PATH. They take Slurm's options; see docs/reference/slurm.md.",
             .general = General::None,
             .run_raw = slurm::run_slurm}};
}

}  // namespace drover::cli
