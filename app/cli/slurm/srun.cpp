// SPDX-License-Identifier: Apache-2.0
// Inside a job, srun starts a step. Outside, it submits a run whose command is such a step. salloc
// submits one whose command is a shell.
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "cli/framework/own_task.h"
#include "cli/job/run_ref.h"
#include "cli/slurm/job_fields.h"
#include "cli/slurm/job_request.h"
#include "cli/slurm/job_rows.h"
#include "cli/slurm/joined_step.h"
#include "cli/slurm/step.h"
#include "cli/submit/run_submission.h"
#include "cli/submit/workspace.h"

namespace drover::cli::slurm {
namespace {

// Returns the srun command for inside the job, with those of these options that were given.
std::vector<std::string> inner_command(const Call& call, std::vector<std::string> names) {
    names.insert(names.end(), {"label", "unbuffered", "kill-on-bad-exit", "pty", "input", "output", "error",
                               "open-mode", "wait", "mpi"});
    std::vector<std::string> command = {"srun"};
    for (const auto& name : names)
        if (const auto value = call.options.text(name); call.options.has(name))
            command.push_back(fmt::format("--{}{}{}", name, value.empty() ? "" : "=", value));
    command.emplace_back("--");
    command.insert(command.end(), call.args.begin(), call.args.end());
    return command;
}

Result<int> join_job(Call& call) {
    DROVER_CHECK(call.review(true));
    DROVER_TRY(const auto rows, find_jobs({call.options.text("jobid")}));
    if (rows.empty() || rows[0].state != "RUNNING") return call.options.invalid("jobid", "a running job");
    if (FieldReader reader(FieldStyle::Control); reader.job(rows[0]).task_groups().empty() ||
                                                 !reader.job(rows[0]).task_groups(0).tasks(0).init().steps())
        return call.options.invalid("jobid",
                                    "a job from sbatch or srun. For others, use: drover alloc exec -job RUN");
    const auto listed = std::ranges::find(rows[0].nodes, call.options.text("nodelist"));
    JoinedStep step;
    step.alloc_id = rows[0].alloc_ids.at(
        listed == rows[0].nodes.end() ? 0 : static_cast<size_t>(listed - rows[0].nodes.begin()));
    step.tty = call.options.has("pty");
    step.command =
        inner_command(call, {"nodes", "ntasks", "ntasks-per-node", "cpus-per-task", "nodelist", "exclude",
                             "relative", "overlap", "overcommit", "gres", "gpus", "gpus-per-node",
                             "gpus-per-task", "ntasks-per-gpu", "gpu-bind", "chdir", "export", "time"});
    DROVER_TRY(auto client, connect_to(rows[0].run->namespace_()));
    return run_joined_step(call.io, client, step);
}

// A terminal or /dev/null does not count, so that the command can outlive this process.
bool has_piped_input() {
    struct stat input {};
    return ::fstat(STDIN_FILENO, &input) == 0 && !S_ISCHR(input.st_mode);
}

// With `is_step`, the job's command is a step. An image has no srun for that.
Result<int> submit_attached(Call& call, const std::string& name, bool is_step) {
    for (const auto& word : call.args) DROVER_CHECK(check_utf8("the argument", word));
    DROVER_TRY(auto job, prepare_job(call, name));
    auto& spec = job.spec;
    for (const char* option : {"input", "output", "error"})
        if (!spec.image.empty() && call.options.has(option))
            return call.options.invalid(option, "none with --container-image: redirect srun's own stream");
    spec.command = is_step && spec.image.empty() ? inner_command(call, {"relative"}) : call.args;
    spec.tty = is_step ? call.options.has("pty") : call.io.in_is_terminal && call.io.out_is_terminal;
    spec.session = spec.tty || (!call.options.has("input") && has_piped_input());
    spec.session_through_exec = spec.session && !job.offer.servers_are_current();
    InterruptHandler interrupt(call.io, job.client, InterruptHandler::run(spec.id),
                               InterruptHandler::OnTermination::Cancel);
    const auto registered = register_run(call.io, job.client, spec, job.ns);
    interrupt.set_registered(registered.has_value());
    if (!registered) return registered.error();
    if (const auto run = is_step ? Result<model::Run>(model::Run()) : get_run(job.client, spec.id, true);
        run && run->number() != 0 && !call.options.has("quiet"))
        call.io.warn_line(fmt::format("salloc: Pending job allocation {}", run->number()));
    return stay_attached(call.io, job.client, spec, interrupt);
}

}  // namespace

Result<int> srun(Call& call) {
    if (call.args.empty())
        return Error(Code::InvalidArgument, "no command was given, as in: srun --pty bash");
    auto job = enclosing_job();
    if (job.contains("SLURM_JOB_ID") &&
        call.options.text("jobid", job["SLURM_JOB_ID"]) == job["SLURM_JOB_ID"])
        return run_step(call, job);
    return call.options.has("jobid")
               ? join_job(call)
               : submit_attached(call, std::filesystem::path(call.args[0]).filename(), true);
}

Result<int> salloc(Call& call) {
    const auto name =
        call.args.empty() ? "interactive" : std::filesystem::path(call.args[0]).filename().string();
    if (call.args.empty()) {
        const auto shell = environment_variable("SHELL");
        call.args = {shell.empty() ? "/bin/sh" : shell};
    }
    return submit_attached(call, name, false);
}

}  // namespace drover::cli::slurm
