// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/joined_step.h"

#include <thread>

#include "cli/alloc/alloc_exec.h"
#include "cli/alloc/alloc_stream.h"
#include "cli/framework/own_task.h"
#include "cli/job/outage.h"
#include "cli/submit/interrupt_handler.h"
#include "cli/submit/run_spec.h"
#include "cli/submit/run_watcher.h"
#include "cli/submit/session_viewer.h"
#include "model/status.h"

namespace drover::cli::slurm {
namespace {

Status cancel_joined_step(api::Client& client, const std::string& alloc_id, const std::string& name) {
    boost::asio::io_context io;
    DROVER_TRY(const auto call, api::ExecCall::open(client, init_request(alloc_id, {"cancel", name}), io));
    return run_alloc_call(*call, io);
}

Result<bool> has_allocation_ended(const Streams& io, api::Client& client, const std::string& alloc_id) {
    model::Allocation alloc;
    DROVER_CHECK(retry_through_outage([&] { return client.get_message("/v1/allocation/" + alloc_id, alloc); },
                                      [&](std::string_view text) { print_run_note(io, text); }));
    return alloc.client_status() != model::kAllocClientRunning &&
           alloc.client_status() != model::kAllocClientUnknown;
}

// Returns no exit code if the job's init is too old to keep the step.
Result<std::optional<int>> run_in_session(Streams& io, api::Client& client, const JoinedStep& step) {
    using End = SessionViewer::End;
    const auto name = new_run_id("step");
    const auto cancel = [&](api::Client& own) { return cancel_joined_step(own, step.alloc_id, name); };
    InterruptHandler interrupt(io, client, {"the step", cancel, "It ends after two minutes without srun"},
                               InterruptHandler::OnTermination::Cancel);
    SessionViewer viewer(io, step.tty, [&] { interrupt.set_registered(true); });
    const auto follow = [&]() -> Result<std::optional<int>> {
        for (;; std::this_thread::sleep_for(std::chrono::nanoseconds(SessionViewer::kRetryNs))) {
            std::vector<std::string> arguments = {"step", name};
            if (!viewer.has_attached()) {
                arguments.emplace_back(step.tty ? "terminal" : "pipes");
                arguments.append_range(step.command);
            }
            DROVER_TRY(const End end, viewer.attach(client, step.alloc_id, arguments));
            if (end == End::Unsupported) return std::optional<int>();
            if (end == End::OutputClosed) interrupt.handle_closed_output();
            if (viewer.exit_code()) return viewer.exit_code();
            if (end == End::Escaped) {
                DROVER_CHECK(cancel(client));
                return std::optional(128 + SIGHUP);
            }
            if (end != End::Disconnected)
                return Error(Code::Unknown, "the step has ended, and its exit code is unknown");
            DROVER_TRY(const bool has_ended, has_allocation_ended(io, client, step.alloc_id));
            if (has_ended) return Error(Code::Unknown, "the job has ended, and with it the step");
        }
    };
    auto code = follow();
    if (!viewer.has_attached()) interrupt.set_registered(false);
    viewer.finish();
    return code;
}

}  // namespace

Result<int> run_joined_step(Streams& io, api::Client& client, const JoinedStep& step) {
    auto attached = attached_client(client);
    DROVER_TRY(const auto code, run_in_session(io, attached, step));
    if (code) return *code;
    ports::ExecRequest request;
    request.alloc_id = step.alloc_id;
    request.task = kRunTask;
    request.tty = step.tty;
    request.command = {"/bin/sh", "-c", kWithRunEnvironment, "sh"};
    request.command.append_range(step.command);
    return exec_with_streams(client, request, io, step.tty ? std::optional('~') : std::nullopt);
}

}  // namespace drover::cli::slurm
