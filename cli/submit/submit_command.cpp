// SPDX-License-Identifier: Apache-2.0
// `drover submit`: generates a batch job for a command, registers it, and stays attached to it.
#include <unistd.h>

#include <filesystem>
#include <thread>

#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/plain_error.h"
#include "cli/submit/interrupt_handler.h"
#include "cli/submit/run_gpus.h"
#include "cli/submit/run_output.h"
#include "cli/submit/terminal_session.h"
#include "cli/submit/workspace.h"
#include "jobspec/job.h"
#include "model/runs.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::cli {
namespace {

constexpr size_t kRunIdDigits = 10;
constexpr int kRegisterRefusalsMax = 3;

Result<model::Namespace> read_run_namespace(api::Client& client) {
    const auto& selected = client.options().namespace_name;
    const std::string name = selected.empty() ? "default" : selected;
    model::Namespace ns;
    const auto read = client.get_message("/v1/namespace/" + api::escape_segment(name), ns);
    if (read) return ns;
    if (read.error().code() != Code::NotFound) return read.error();
    if (name == "default")
        return Error(
            Code::NotFound,
            "this token has no access to the namespace \"default\": set DROVER_NAMESPACE to one that "
            "`drover namespace list` shows, or check DROVER_TOKEN");
    return make_error(
        Code::NotFound,
        "namespace {:?} does not exist, or this token has no access to it: check DROVER_NAMESPACE and "
        "DROVER_TOKEN",
        name);
}

// Registers a new job exactly once, and returns the server's warnings. A request that fails may still have
// taken effect, and the API reports both refusals and outages as 500, so the job's existence decides. The
// enforced index keeps a repeated request from creating a second version.
Result<std::string> register_run(api::Client& client, const std::string& job_file) {
    cluster::JobRegisterRequest request;
    DROVER_CHECK(jobspec::parse_job({.text = job_file}, *request.mutable_job()).status());
    request.set_enforce_index(true);
    request.mutable_submission()->set_source(job_file);
    request.mutable_submission()->set_format("hcl2");
    const auto& id = request.job().id();
    const int64_t deadline = mono_now() + kMinute;
    int refusals = 0;
    for (Backoff backoff(50 * kMillisecond, 2 * kSecond);;) {
        cluster::JobRegisterResponse response;
        const auto sent = client.put_message("/v1/jobs", request, response);
        if (sent) return response.warnings();
        if (!is_transient_error(sent.error())) return sent.error();
        const auto stored = client.get(job_path(id, "/summary"));
        if (stored) return std::string();
        const bool refused = sent.error().code() == Code::Internal && !is_transient_error(stored.error());
        if (refused && ++refusals == kRegisterRefusalsMax) return sent.error();
        if (mono_now() > deadline)
            return Error(sent.error())
                .with_message(
                    fmt::format("{}. The run may have been created anyway. Check with: drover job status {}",
                                plain_error(sent.error()), id));
        std::this_thread::sleep_for(std::chrono::nanoseconds(backoff.next()));
    }
}

bool was_oom_killed(const model::AllocationListStub& alloc) {
    for (const auto& [task, state] : alloc.task_states())
        for (const auto& event : state.events())
            if (const auto found = event.details().find("oom_killed");
                found != event.details().end() && found->second == "true")
                return true;
    return false;
}

void report_outcome(const Streams& io, const RunSpec& spec, const RunWatcher& watcher) {
    const auto& run = watcher.run();
    if (run.status() == model::kRunFailed && std::ranges::any_of(watcher.allocations(), was_oom_killed))
        print_run_note(io, fmt::format("The command needed more than its {} MB of memory: raise -memory",
                                       spec.memory_mb));
    const auto counts = spec.array_size > 1 ? fmt::format(" ({})", describe_counts(run)) : "";
    print_run_note(io, fmt::format("Run {} {}{}", spec.id, describe_run(run), counts));
    if (!spec.tty && (run.status() == model::kRunPreempted || run.status() == model::kRunInterrupted))
        print_run_note(io, fmt::format("To run it again: drover job retry {}{}", spec.id,
                                       spec.requeue ? "" : " (submit with -requeue to make this automatic)"));
}

int stay_attached(Invocation& in, api::Client& client, const RunSpec& spec,
                  const InterruptHandler& interrupt) {
    RunWatcher watcher(in.io, client, {spec.id, {}});
    if (spec.gpus > 0) watcher.announce_gpus();
    // Ctrl-C also ends the rest of a pipeline, and Streams::out exits on a broken pipe.
    Streams output = in.io;
    output.out = [&](std::string_view text) {
        if (write_all(STDOUT_FILENO, text)) return;
        interrupt.await_cancellation();
        in.io.out(text);
    };
    const auto follow = [&]() -> Status {
        DROVER_CHECK(watcher.update());
        if (spec.tty) return run_terminal_session(in.io, client, watcher, spec.command);
        DROVER_CHECK(print_run_output(output, client, watcher, true));
        return {};
    };
    if (const auto followed = follow(); !followed) {
        fail(in, "Error following the run: {}\nIt may still be running: drover job status {}",
             plain_error(followed.error()), spec.id);
        return kExitNoResult;
    }
    report_outcome(in.io, spec, watcher);
    return exit_code_of(watcher.run());
}

// Exits with kExitNoResult for its own errors, to tell them from the usual exit codes of a command.
int submit_run(Invocation& in) {
    const auto refuse = [&](const Error& error) {
        fail(in, "Error submitting the run: {}", plain_error(error, "submit-job"));
        return kExitNoResult;
    };
    const auto uuid = new_uuid();
    auto spec = read_run_spec(in, uuid.substr(uuid.size() - kRunIdDigits));
    if (!spec) return usage_error(in, spec.error().message());
    const auto configured = make_client(in);
    if (!configured) return kExitNoResult;
    auto client = attached_client(*configured);
    const auto ns = read_run_namespace(client);
    if (!ns) return refuse(ns.error());
    std::error_code error;
    const auto directory = std::filesystem::current_path(error);
    if (error) return refuse(Error::from_errno("the current directory", error.value()));
    const auto note = choose_workspace(*ns, directory.string(), *spec);
    if (!note) return refuse(note.error());
    if (!note->empty()) print_run_note(in.io, *note);
    if (spec->nodes > 1 && ns->isolation() == "restricted")
        print_run_note(in.io,
                       "At isolation level restricted, ranks reach each other only at MASTER_PORT. NCCL and "
                       "Gloo need a baseline namespace.");
    spec->whole_gpus = spec->gpus > 0 && has_whole_gpus(client, *spec, *ns);
    const auto job_file = run_job_file(*spec, *ns);
    if (!job_file) return refuse(job_file.error());
    if (in.on("print-hcl")) {
        in.io.data_line(trim(*job_file));
        return kExitOk;
    }

    InterruptHandler interrupt(in.io, client, spec->id);
    const auto warnings = register_run(client, *job_file);
    interrupt.set_registered(warnings.has_value());
    if (!warnings) return refuse(warnings.error());
    if (!warnings->empty()) in.io.warn_line(trim(*warnings));
    if (in.on("detach")) {
        in.io.line(spec->id);
        return kExitOk;
    }
    print_run_note(in.io, fmt::format("Submitted run {}", spec->id));
    return stay_attached(in, client, *spec, interrupt);
}

}  // namespace

std::vector<Command> submit_commands() {
    return {{.name = "submit",
             .synopsis = "Runs a command on the cluster",
             .usage = "[options] [--] <command> [<args>...]",
             .description = "Submits the command as a new batch job, shows its position in the queue, and "
                            "streams its output. Ctrl-C cancels the run; a lost connection does "
                            "not.\n\nExits with the command's exit code, with 124 at the time limit, and "
                            "with 125 if the run could not be submitted or ended in another way.",
             .flags = with(run_spec_flags(),
                           {{"print-hcl", kBool, "Print the job file instead of submitting it."}}),
             .args = {1, kUnlimitedArgs,
                      "A command is required, as in: drover submit -gpus 1 -- python train.py"},
             .own_args = 0,
             .run = submit_run,
             .common = true,
             .client_error_exit = kExitNoResult}};
}

}  // namespace drover::cli
