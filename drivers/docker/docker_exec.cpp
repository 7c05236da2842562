// SPDX-License-Identifier: Apache-2.0
// A second program inside a task's container: by the daemon, which keeps its terminal. It has no call to end
// one, so that is done by its process id. Of a program that it cannot start the daemon says why in the
// program's place, on stdout, with exit code 126 or 127 as a shell would.
#include <signal.h>

#include <thread>

#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "drivers/docker/docker_driver.h"
#include "drivers/docker/log_parser.h"

namespace drover::drivers {
namespace {

constexpr size_t kOutputMax = 64 << 10;
constexpr int64_t kSettleNs = 5 * kSecond;

void end_exec(Engine& engine, const std::string& exec_id) {
    // The daemon passes a program's output on before it notes that it runs, and as which process.
    for (const int64_t deadline = mono_now() + kSettleNs; mono_now() < deadline; ::usleep(10'000)) {
        auto info = engine.inspect_exec(exec_id);
        if (!info || info->ended) return;
        if (info->pid <= 0) continue;
        UniqueFd process(sys::pidfd_open(static_cast<pid_t>(info->pid)));
        // Asked again with the descriptor in hand: the number cannot have gone to another process in between.
        auto still = engine.inspect_exec(exec_id);
        if (process && still && !still->ended) sys::pidfd_signal(process.get(), SIGKILL);
        return;
    }
    log::warn("docker", "exec: the command of a closed session may still be running", {{"exec", exec_id}});
}

// The stream may end a moment before the daemon knows the exit code.
Result<sdk::ExitResult> exec_result(Engine& engine, const std::string& exec_id) {
    for (const int64_t deadline = mono_now() + kSettleNs;; ::usleep(10'000)) {
        DROVER_TRY(ExecInfo info, engine.inspect_exec(exec_id));
        if (info.ended)
            return sdk::ExitResult{
                .exit_code = info.exit_code, .signal = 0, .oom_killed = false, .error = ""};
        if (mono_now() > deadline) {
            // Something it started holds the program; its output is over.
            end_exec(engine, exec_id);
            if (mono_now() > deadline + kSettleNs)
                return make_error(Code::DeadlineExceeded, "exec: the command did not exit");
        }
    }
}

// Passes what the person types on, until interrupted. On a thread of its own beside the one that reads.
void pass_input(Engine& engine, const std::string& exec_id, http::Exchange& program,
                sdk::ExecStream& person) {
    for (bool open = true;;) {
        sdk::ExecInput input = person.read();
        if (auto* bytes = std::get_if<sdk::ExecStdin>(&input)) {
            if (open) open = program.write(bytes->bytes, http::kForever).has_value();
        } else if (std::holds_alternative<sdk::ExecStdinClosed>(input)) {
            if (open) program.finish_writing();
            open = false;
        } else if (auto* size = std::get_if<sdk::TerminalSize>(&input)) {
            if (Status done = engine.resize_exec(exec_id, size->rows, size->columns); !done)
                log::debug("docker", "cannot resize the terminal", {{"error", done.error().message()}});
        } else {
            return;
        }
    }
}

// Passes the program's output on until its end.
Status pass_output(http::Exchange& program, sdk::ExecStream& person, bool tty) {
    FrameParser frames;
    auto pass = [&](LogSource source, std::string_view payload) {
        return source == LogSource::Stdout ? person.write_stdout(payload) : person.write_stderr(payload);
    };
    for (;;) {
        auto bytes = program.read(mono_now() + kSecond);
        if (!bytes && bytes.error().code() == Code::DeadlineExceeded) {
            // Whoever passes the input on may be stuck in a program that takes none: then only this notices that the
            // person is gone.
            DROVER_CHECK(person.write_stdout({}));
            continue;
        }
        if (!bytes) return std::move(bytes.error()).context("docker daemon");
        if (bytes->empty()) return {};
        DROVER_CHECK(tty ? person.write_stdout(*bytes) : frames.feed(*bytes, pass));
    }
}

}  // namespace

Result<sdk::ExecOutput> DockerDriver::exec_task(const std::string& task_id,
                                                const std::vector<std::string>& command, int64_t timeout_ns) {
    DROVER_TRY(TaskPtr task, find(task_id));
    if (task->container_ended())
        return make_error(Code::FailedPrecondition, "task {} is not running", task_id);
    DROVER_TRY(const ContainerInfo info, container_of(task));
    auto engine = this->engine();
    DROVER_TRY(std::string id, engine->create_exec(info.id, command, false, false));
    DROVER_TRY(auto program, engine->start_exec(id, false));
    const int64_t deadline = timeout_ns > 0 ? mono_now() + timeout_ns : http::kForever;
    sdk::ExecOutput out;
    FrameParser frames;
    for (;;) {
        auto bytes = program->read(deadline);
        if (!bytes) {
            end_exec(*engine, id);
            if (bytes.error().code() == Code::DeadlineExceeded)
                return make_error(Code::DeadlineExceeded, "exec: timed out after {}",
                                  format_duration(timeout_ns));
            return std::move(bytes.error()).context("docker daemon");
        }
        if (bytes->empty()) break;
        DROVER_CHECK(frames.feed(*bytes, [&](LogSource source, std::string_view payload) -> Status {
            std::string& to = source == LogSource::Stdout ? out.stdout_bytes : out.stderr_bytes;
            to.append(payload.substr(0, kOutputMax - std::min(kOutputMax, to.size())));
            return {};
        }));
    }
    DROVER_TRY(out.exit, exec_result(*engine, id));
    return out;
}

Result<sdk::ExitResult> DockerDriver::exec_task_streaming(const std::string& task_id,
                                                          const sdk::ExecRequest& request,
                                                          sdk::ExecStream& person) {
    DROVER_TRY(TaskPtr task, find(task_id));
    if (task->container_ended())
        return make_error(Code::FailedPrecondition, "task {} is not running", task_id);
    DROVER_TRY(const ContainerInfo info, container_of(task));
    auto engine = this->engine();
    DROVER_TRY(std::string id, engine->create_exec(info.id, request.command, request.tty, true));
    http::Canceller canceller;
    DROVER_TRY(auto program, engine->start_exec(id, request.tty, &canceller));
    std::thread input([&] {
        pass_input(*engine, id, *program, person);
        // The person is gone (or the program, then this finds nothing to end): a program that nobody can see
        // is ended.
        end_exec(*engine, id);
    });
    Status passed = pass_output(*program, person, request.tty);
    auto result = passed ? exec_result(*engine, id) : Result<sdk::ExitResult>(passed.error());
    person.interrupt();
    canceller.cancel();
    input.join();
    return result;
}

}  // namespace drover::drivers
