// SPDX-License-Identifier: Apache-2.0
// Inside a job, srun starts a step. Outside, it submits a run whose command is such a step.
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "cli/alloc/alloc_exec.h"
#include "cli/framework/own_task.h"
#include "cli/slurm/job_fields.h"
#include "cli/slurm/job_request.h"
#include "cli/slurm/job_rows.h"
#include "cli/slurm/step.h"
#include "cli/submit/run_submission.h"
#include "cli/submit/workspace.h"

namespace drover::cli::slurm {
namespace {

// Returns the srun command for inside the job, with those of these options that were given.
std::vector<std::string> inner_command(const Call& call, std::vector<std::string> names) {
    names.insert(names.end(),
                 {"label", "unbuffered", "kill-on-bad-exit", "pty", "input", "output", "error", "open-mode"});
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
    ports::ExecRequest request;
    request.alloc_id = rows[0].alloc_ids.at(
        listed == rows[0].nodes.end() ? 0 : static_cast<size_t>(listed - rows[0].nodes.begin()));
    request.task = kRunTask;
    request.tty = call.options.has("pty");
    request.command = inner_command(call, {"nodes", "ntasks", "ntasks-per-node", "cpus-per-task", "nodelist",
                                           "exclude", "relative", "overlap", "overcommit", "gres", "gpus",
                                           "gpus-per-node", "gpus-per-task", "chdir", "export", "time"});
    request.command.insert(request.command.begin(), {"/bin/sh", "-c", kWithRunEnvironment, "sh"});
    DROVER_TRY(auto client, connect_to(rows[0].run->namespace_()));
    return exec_with_streams(client, request, call.io, request.tty ? std::optional('~') : std::nullopt);
}

// A terminal or /dev/null does not count, so that the command need not depend on a connection.
bool has_piped_input() {
    struct stat input {};
    return ::fstat(STDIN_FILENO, &input) == 0 && !S_ISCHR(input.st_mode);
}

Result<int> submit_step(Call& call) {
    for (const auto& word : call.args) DROVER_CHECK(check_utf8("the argument", word));
    DROVER_TRY(auto job, prepare_job(call, std::filesystem::path(call.args[0]).filename()));
    auto& spec = job.spec;
    spec.command = inner_command(call, {"relative"});
    spec.tty = call.options.has("pty");
    spec.session = spec.tty || (!call.options.has("input") && has_piped_input());
    InterruptHandler interrupt(call.io, job.client, spec.id, InterruptHandler::OnTermination::Cancel);
    const auto registered = register_run(call.io, job.client, spec, job.ns);
    interrupt.set_registered(registered.has_value());
    if (!registered) return registered.error();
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
    return call.options.has("jobid") ? join_job(call) : submit_step(call);
}

}  // namespace drover::cli::slurm
