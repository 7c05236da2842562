// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/run_submission.h"

#include <unistd.h>

#include <thread>

#include "api/client/request_failure.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/sys/init_wire.h"
#include "cli/framework/support.h"
#include "cli/job/plain_error.h"
#include "cli/submit/exec_session.h"
#include "cli/submit/run_output.h"
#include "cli/submit/terminal_session.h"
#include "jobspec/job.h"
#include "model/feature_level.h"
#include "model/runs.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::cli {
namespace {

constexpr int kRegisterRefusalsMax = 3;

// Returns true if the servers may have refused the run itself. An agent's limits on requests and connections
// also have status 429, but pass within moments.
bool may_be_refusal(const Error& error) {
    const auto* response = error.detail<api::ErrorResponse>();
    if (!response || response->status != 429) return error.code() == Code::Internal;
    return response->reason != ErrorReason::AgentLimit;
}

Result<cluster::JobRegisterRequest> run_registration(const RunSpec& spec, const model::Namespace& ns) {
    DROVER_TRY(const auto job_file, run_job_file(spec, ns));
    cluster::JobRegisterRequest request;
    DROVER_CHECK(jobspec::parse_job({.text = job_file}, *request.mutable_job()).status());
    request.set_enforce_index(true);
    request.set_hold(spec.hold);
    request.set_private_environment(init::encode_entries(spec.private_env));
    request.mutable_submission()->set_source(job_file);
    request.mutable_submission()->set_format("hcl2");
    return request;
}

// Registers a new job exactly once, and returns the server's warnings. A request that fails may still have
// taken effect, and the API reports both refusals and outages as 500, so the job's existence decides. The
// enforced index keeps a repeated request from creating a second version.
Result<std::string> register_once(api::Client& client, const cluster::JobRegisterRequest& request) {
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
        const bool refused = may_be_refusal(sent.error()) && !is_transient_error(stored.error());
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
    if (run.usage().memory_kills() > 0 ||
        (run.status() == model::kRunFailed && std::ranges::any_of(watcher.allocations(), was_oom_killed)))
        print_run_note(io, fmt::format("The command needed more than its {} MB of memory: raise {}",
                                       spec.memory_mb, spec.init.steps() ? "--mem" : "-memory"));
    if (spec.init.steps() && exit_code_of(run) == run.exit_code()) return;  // srun has reported its tasks
    if (run.status() == model::kRunSucceeded && run.counts().size() > 1 && spec.completion.empty() &&
        !spec.session)
        print_run_note(io,
                       "Rank 0 ended before other ranks had finished, so they were stopped. To wait for "
                       "them: -completion all");
    const auto counts = spec.array_size > 1 ? fmt::format(" ({})", describe_counts(run)) : "";
    print_run_note(io, fmt::format("Run {} {}{}", spec.id, describe_run(run), counts));
    if (!spec.session && (run.status() == model::kRunPreempted || run.status() == model::kRunInterrupted))
        print_run_note(io, fmt::format("To run it again: drover job retry {}{}", spec.id,
                                       spec.requeue ? "" : " (submit with -requeue to make this automatic)"));
}

}  // namespace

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

Status register_run(const Streams& io, api::Client& client, RunSpec spec, const model::Namespace& ns) {
    DROVER_TRY(const auto request, run_registration(spec, ns));
    auto warnings = register_once(client, request);
    // The API has no other way to learn the feature level.
    if (!warnings && api::request_reason(warnings.error()) == ErrorReason::NeedsFeatureLevel) {
        spec.for_older_servers = true;
        DROVER_TRY(const auto older, run_registration(spec, ns));
        // If the level stays the same, one of the user's options needs it. The refusal then stands: an older
        // server could drop that option, and a cluster that has just raised its level would lose the
        // defaults.
        if (model::required_level(older).server < model::required_level(request).server)
            warnings = register_once(client, older);
    }
    if (!warnings) return warnings.error();
    if (!warnings->empty()) io.warn_line(trim(*warnings));
    return {};
}

int stay_attached(Streams& io, api::Client& client, const RunSpec& spec, const InterruptHandler& interrupt) {
    // The output of steps passes through rank 0.
    const bool only_first = spec.init.steps() && spec.nodes > 0 && !spec.session;
    RunWatcher watcher(io, client, {spec.id, std::vector<int64_t>(only_first ? 1 : 0)});
    if ((spec.gpus > 0 || !spec.devices.empty()) && !spec.init.steps()) watcher.announce_gpus();
    // Ctrl-C also ends the rest of a pipeline, and Streams::out exits on a broken pipe.
    Streams output = io;
    output.out = [&](std::string_view text) {
        if (write_all(STDOUT_FILENO, text)) return;
        interrupt.handle_closed_output();
        io.out(text);
    };
    const auto follow = [&]() -> Status {
        DROVER_CHECK(watcher.update());
        if (spec.session_through_exec) return run_exec_session(io, client, watcher, spec);
        if (spec.session) return run_terminal_session(io, client, watcher, spec, interrupt);
        DROVER_CHECK(print_run_output(output, client, watcher, {.follow = true}));
        return {};
    };
    if (const auto followed = follow(); !followed) {
        const auto error = plain_error(followed.error());
        io.error_line(
            fmt::format("Error following the run: {}\nIt may still be running: drover job status {}", error,
                        spec.id),
            &error);
        return kExitNoResult;
    }
    report_outcome(io, spec, watcher);
    return exit_code_of(watcher.run());
}

}  // namespace drover::cli
