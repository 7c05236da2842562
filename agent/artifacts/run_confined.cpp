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

constexpr size_t kSaidMax = 4096;  // only the tail of the output is kept

// Returns a socket that becomes readable on cancellation, because the canceller shuts it down.
Result<http::Socket> cancel_bell(http::Canceller* canceller, UniqueFd& other_end) {
    int ends[2];
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return Error::from_errno("socketpair");
    other_end.reset(ends[1]);
    return http::Socket(UniqueFd(ends[0]), canceller);
}

enum class End { Own, Cancelled, TooLate };

End wait_for_end(const UniqueFd& process, UniqueFd& output, int bell, int64_t deadline, std::string& said) {
    for (;;) {
        const int64_t left_ms = (deadline - mono_now()) / kMillisecond;
        if (left_ms <= 0) return End::TooLate;
        pollfd items[] = {{process.get(), POLLIN, 0}, {output.get(), POLLIN, 0}, {bell, POLLIN, 0}};
        if (::poll(items, 3, static_cast<int>(std::min<int64_t>(left_ms, 60'000))) <= 0) continue;
        if (items[1].revents != 0) {
            char bytes[kSaidMax];
            const ssize_t got = ::read(output.get(), bytes, sizeof bytes);
            if (got > 0) said.append(bytes, static_cast<size_t>(got));
            if (said.size() > 2 * kSaidMax) said.erase(0, said.size() - kSaidMax);
            if (got == 0) output.reset();
            continue;  // drain the output before checking for exit
        }
        if (items[2].revents != 0) return End::Cancelled;
        if (items[0].revents != 0) return End::Own;
    }
}

// Picks the error message: git's "fatal: " line, or else the last line of output.
std::string reason(const std::string& said, int status) {
    std::string last;
    for (const std::string& line : split(said, '\n'))
        if (const auto text = trim(line); !text.empty() && (last.empty() || !starts_with(last, "fatal: ")))
            last = text;
    if (!last.empty()) return visible(last.substr(0, 1000));
    if (WIFSIGNALED(status)) return fmt::format("it was ended by signal {}", WTERMSIG(status));
    return fmt::format("it ended with code {}", WEXITSTATUS(status));
}

}  // namespace

Status run_confined(const Confined& where, std::vector<std::string> arguments, int input) {
    DROVER_TRY(const auto dir, Directory::open(where.dir));
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return Error::from_errno("pipe");
    UniqueFd output(ends[0]), said_into(ends[1]), other_end;
    DROVER_TRY(const http::Socket bell, cancel_bell(where.canceller, other_end));

    Launch program{.argv = {where.program}, .environment = &where.environment};
    program.argv.insert(program.argv.end(), arguments.begin(), arguments.end());
    program.descriptors = {input, said_into.get(), said_into.get(), dir.self().fd.get()};
    if (where.user != 0) program.user = LaunchUser{where.user, where.user, {}};
    DROVER_TRY(const Launched child, launch(program));
    said_into.reset();
    std::string said;
    const End end = wait_for_end(child.pidfd, output, bell.get(), mono_now() + where.timeout_ns, said);
    ::kill(-child.pid, SIGKILL);  // the child leads its own process group
    int status = 0;
    while (::waitpid(child.pid, &status, 0) < 0 && errno == EINTR) {
    }
    if (end == End::Cancelled) return make_error(Code::Cancelled, "given up");
    if (end == End::TooLate)
        return Error(Code::DeadlineExceeded,
                     fmt::format("no end after {}", format_duration(where.timeout_ns)), Retry::Yes);
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return {};
    return make_error(Code::FailedPrecondition, "{}", reason(said, status));
}

}  // namespace drover::agent
