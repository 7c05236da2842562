// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/run_confined.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/directory.h"
#include "base/escape.h"
#include "base/launch.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr size_t kOutputTailBytes = 4096;  // only the tail of the output is kept

// Returns a socket that becomes readable on cancellation, because the canceller shuts it down.
Result<http::Socket> cancel_socket(http::Canceller* canceller, UniqueFd& other_end) {
    int ends[2];
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return Error::from_errno("socketpair");
    other_end.reset(ends[1]);
    return http::Socket(UniqueFd(ends[0]), canceller);
}

enum class End { Exited, Cancelled, TimedOut };

End wait_for_end(const UniqueFd& process, UniqueFd& output, int cancellation, int64_t deadline,
                 std::string& captured) {
    for (;;) {
        const int64_t left_ms = (deadline - mono_now()) / kMillisecond;
        if (left_ms <= 0) return End::TimedOut;
        pollfd items[] = {{process.get(), POLLIN, 0}, {output.get(), POLLIN, 0}, {cancellation, POLLIN, 0}};
        if (::poll(items, 3, static_cast<int>(std::min<int64_t>(left_ms, 60'000))) <= 0) continue;
        if (items[1].revents != 0) {
            char bytes[kOutputTailBytes];
            const ssize_t got = ::read(output.get(), bytes, sizeof bytes);
            if (got > 0) captured.append(bytes, static_cast<size_t>(got));
            if (captured.size() > 2 * kOutputTailBytes) captured.erase(0, captured.size() - kOutputTailBytes);
            if (got == 0) output.reset();
            continue;  // drain the output before checking for exit
        }
        if (items[2].revents != 0) return End::Cancelled;
        if (items[0].revents != 0) return End::Exited;
    }
}

// Picks the error message: git's "fatal: " line, or else the last line of output.
std::string reason(const std::string& captured, int status) {
    std::string last;
    for (const std::string& line : split(captured, '\n'))
        if (const auto text = trim(line); !text.empty() && (last.empty() || !starts_with(last, "fatal: ")))
            last = text;
    if (!last.empty()) return visible(last.substr(0, 1000));
    if (WIFSIGNALED(status)) return fmt::format("killed by signal {}", WTERMSIG(status));
    return fmt::format("exited with code {}", WEXITSTATUS(status));
}

}  // namespace

Status run_confined(const Sandbox& where, std::vector<std::string> arguments, int input) {
    DROVER_TRY(const auto dir, Directory::open(where.dir));
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return Error::from_errno("pipe");
    UniqueFd output(ends[0]), output_writer(ends[1]), other_end;
    DROVER_TRY(const http::Socket cancellation, cancel_socket(where.canceller, other_end));

    Launch program{.argv = {where.program}, .environment = &where.environment};
    for (const std::string& path : where.writable) program.argv.insert(program.argv.end(), {"--write", path});
    program.argv.insert(program.argv.end(), arguments.begin(), arguments.end());
    program.descriptors = {input, output_writer.get(), output_writer.get(), dir.self().fd.get()};
    if (where.user != 0) program.user = LaunchUser{where.user, where.user, {}};
    DROVER_TRY(const Launched child, launch(program));
    output_writer.reset();
    std::string captured;
    const End end =
        wait_for_end(child.pidfd, output, cancellation.get(), mono_now() + where.timeout_ns, captured);
    ::kill(-child.pid, SIGKILL);  // kills the child's whole process group
    int status = 0;
    while (::waitpid(child.pid, &status, 0) < 0 && errno == EINTR) {
    }
    if (end == End::Cancelled) return make_error(Code::Cancelled, "cancelled");
    if (end == End::TimedOut)
        return Error(Code::DeadlineExceeded,
                     fmt::format("timed out after {}", format_duration(where.timeout_ns)), Retry::Yes);
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return {};
    return make_error(Code::FailedPrecondition, "{}", reason(captured, status));
}

}  // namespace drover::agent
