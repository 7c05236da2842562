// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/exec_session.h"

#include <poll.h>
#include <unistd.h>

#include <atomic>
#include <thread>

#include <boost/asio/io_context.hpp>

#include "cli/alloc/alloc_exec.h"
#include "cli/alloc/alloc_stream.h"
#include "cli/framework/own_task.h"
#include "cli/job/plain_error.h"

namespace drover::cli {
namespace {

// Needs only `sh` and `sleep`. The other members of a gang are stopped when rank 0 ends.
constexpr const char* kKeeperScript = R"(trap 'exit 130' INT TERM
cd "$NOMAD_ALLOC_DIR/tmp" || exit
idle=0
until [ -s exit-code ]; do
  if [ -s heartbeat ] || [ "$NOMAD_ALLOC_INDEX" != 0 ]; then idle=0; : > heartbeat; fi
  if [ $idle -ge "${DROVER_TTY_TIMEOUT:-120}" ]; then
    echo "no terminal was connected for $idle seconds" >&2
    exit 129
  fi
  idle=$((idle + 1))
  sleep 1
done
read -r code < exit-code
exit "$code")";
constexpr const char* kHeartbeatScript =
    "while read -r line; do echo > \"$NOMAD_ALLOC_DIR\"/tmp/heartbeat; echo; done";

constexpr int64_t kHeartbeatReplyNs = 15 * kSecond;  // after which the connection is replaced
constexpr int64_t kKeeperExitNs = 10 * kSecond;      // after which the run is cancelled

ports::ExecRequest keeper_request(const std::string& alloc_id, std::vector<std::string> command) {
    ports::ExecRequest request;
    request.alloc_id = alloc_id;
    request.task = kRunTask;
    request.command = std::move(command);
    return request;
}

// Sends heartbeats from a thread of its own for as long as it exists.
class KeeperHeartbeat {
 public:
    KeeperHeartbeat(const api::Client& client, const std::string& alloc_id)
        : client_(attached_client(client)),
          request_(keeper_request(alloc_id, {"/bin/sh", "-c", kHeartbeatScript})),
          thread_([this] {
              while (!stopped_) send_until_error();
          }) {}
    ~KeeperHeartbeat() {
        stopped_ = true;
        thread_.join();
    }
    KeeperHeartbeat(const KeeperHeartbeat&) = delete;
    KeeperHeartbeat& operator=(const KeeperHeartbeat&) = delete;

 private:
    void send_until_error() {
        constexpr std::chrono::milliseconds kStep(50);  // how soon the thread notices that it must stop
        boost::asio::io_context io;
        const auto call = api::ExecCall::open(client_, request_, io);
        bool connected = call.has_value();
        int64_t replied_at = mono_now();
        if (call)
            (*call)->start({[&](const ports::ExecOutput& output) {
                                if (!output.stdout_bytes.empty()) replied_at = mono_now();
                            },
                            [&](const Result<int>&) { connected = false; }});
        do {
            if (connected) (*call)->send({.stdin_bytes = "\n"}, nullptr);
            for (const int64_t next = mono_now() + kSecond / 2; !stopped_ && mono_now() < next;)
                connected ? static_cast<void>(io.run_for(kStep)) : std::this_thread::sleep_for(kStep);
        } while (connected && !stopped_ && mono_now() - replied_at < kHeartbeatReplyNs);
    }

    api::Client client_;
    const ports::ExecRequest request_;
    std::atomic<bool> stopped_ = false;
    std::thread thread_;
};

// A failure needs no handling, because the caller cancels a run that does not end.
void send_exit_code(api::Client& client, const std::string& alloc_id, int code) {
    boost::asio::io_context io;
    const auto script = fmt::format("echo {} > \"$NOMAD_ALLOC_DIR\"/tmp/exit-code", code);
    if (const auto call =
            api::ExecCall::open(client, keeper_request(alloc_id, {"/bin/sh", "-c", script}), io))
        static_cast<void>(run_alloc_call(**call, io));
}

// Waits for the run to end, and cancels it after `patience_ns`.
Status end_terminal_run(api::Client& client, RunWatcher& watcher, int64_t patience_ns) {
    for (const int64_t deadline = mono_now() + patience_ns; !watcher.run().ended() && mono_now() < deadline;)
        DROVER_CHECK(watcher.update(kSecond));
    if (!watcher.run().ended()) DROVER_CHECK(cancel_submitted_run(client, watcher.run().job_id()));
    while (!watcher.run().ended()) DROVER_CHECK(watcher.update());
    return {};
}

// Returns true if the user wants the command to start again, and false if the run or the input ends first.
Result<bool> confirm_restart(const Streams& io, RunWatcher& watcher) {
    DROVER_CHECK(watcher.update(kSecond));
    if (watcher.run().ended()) return false;
    print_run_note(
        io,
        "The connection was lost, which ended the command. Press Enter to start it again on the same "
        "resources, or Ctrl-C to release them.");
    while (!watcher.run().ended()) {
        if (pollfd input{STDIN_FILENO, POLLIN, 0}; ::poll(&input, 1, 0) > 0) {
            std::array<char, 4096> line{};
            return ::read(STDIN_FILENO, line.data(), line.size()) > 0;
        }
        DROVER_CHECK(watcher.update(kSecond / 2));
    }
    return false;
}

}  // namespace

std::vector<std::string> session_keeper_command() {
    return {"/bin/sh", "-c", kKeeperScript};
}

Status run_exec_session(Streams& io, api::Client& client, RunWatcher& watcher, const RunSpec& spec) {
    while (!watcher.run().ended() && watcher.running_first_rank().empty()) {
        watcher.report_wait();
        DROVER_CHECK(watcher.update());
    }
    watcher.report_wait();
    auto request = keeper_request(watcher.running_first_rank(), spec.command);
    if (!spec.private_env.empty())
        request.command.insert(request.command.begin(), {"/bin/sh", "-c", kWithRunEnvironment, "sh"});
    request.tty = spec.tty;
    while (!watcher.run().ended()) {
        std::optional<KeeperHeartbeat> heartbeat(std::in_place, client, request.alloc_id);
        const auto code =
            exec_with_streams(client, request, io, spec.tty ? std::optional('~') : std::nullopt);
        heartbeat.reset();
        if (code) {
            send_exit_code(client, request.alloc_id, *code);
            return end_terminal_run(client, watcher, kKeeperExitNs);
        }
        if (code.error().code() == Code::Cancelled) break;  // by the escape sequence
        if (code.error().code() != Code::Unavailable || !io.in_is_terminal) {
            print_run_note(io,
                           fmt::format("The terminal session failed: {}",
                                       plain_error(code.error(), "alloc-exec").message()),
                           &code.error());
            // A time limit or a preemption also ends the session, and should remain the run's outcome.
            return end_terminal_run(client, watcher, 2 * kSecond);
        }
        DROVER_TRY(const bool again, confirm_restart(io, watcher));
        if (!again) break;
    }
    return end_terminal_run(client, watcher, 0);
}

}  // namespace drover::cli
