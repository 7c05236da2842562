// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/terminal_session.h"

#include "cli/job/plain_error.h"
#include "cli/submit/session_viewer.h"

namespace drover::cli {

Status run_terminal_session(Streams& io, api::Client& client, RunWatcher& watcher, const RunSpec& spec,
                            const InterruptHandler& interrupt) {
    using End = SessionViewer::End;
    constexpr int64_t kRetryNs = SessionViewer::kRetryNs;
    SessionViewer viewer(io, spec.tty);
    while (!watcher.run().ended()) {
        const auto alloc_id = watcher.running_first_rank();
        watcher.report_wait();
        if (alloc_id.empty()) {
            DROVER_CHECK(watcher.update());
            continue;
        }
        const auto end = viewer.attach(client, alloc_id, {"attach", "session"});
        if (!end) {
            print_run_note(
                io, fmt::format("The terminal session failed: {}", plain_error(end.error(), "alloc-exec")),
                &end.error());
            break;
        }
        if (*end == End::OutputClosed) interrupt.handle_closed_output();
        if (*end == End::InputLost)
            print_run_note(io, "The command was restarted, and its input cannot be repeated");
        // The task may still be starting, or be restarted.
        if (*end != End::Disconnected && *end != End::NoSession) break;
        DROVER_CHECK(watcher.update(kRetryNs));
    }
    if (!watcher.run().ended()) DROVER_CHECK(watcher.update(kRetryNs));
    if (!watcher.run().ended()) DROVER_CHECK(cancel_submitted_run(client, watcher.run().job_id()));
    while (!watcher.run().ended()) DROVER_CHECK(watcher.update());
    viewer.finish();
    return {};
}

}  // namespace drover::cli
