// SPDX-License-Identifier: Apache-2.0
#include "base/subprocess.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <thread>

#include "base/clock.h"
#include "base/fd.h"
#include "base/launch.h"

namespace drover {
namespace {

// Takes what is there; false at the end.
bool take(int fd, std::string& out) {
    char buffer[16 << 10];
    ssize_t n = ::read(fd, buffer, sizeof buffer);
    if (n < 0) return errno == EINTR || errno == EAGAIN;
    out.append(buffer, std::min(static_cast<size_t>(n), kCommandOutputMax - out.size()));
    return n > 0;
}

// Until both outputs and the program end; false when the deadline comes first, or it is given up.
bool exchange(UniqueFd& in, UniqueFd& out, UniqueFd& err, UniqueFd& program, std::string_view input,
              int64_t deadline, const std::function<bool()>& given_up, CommandOutput& result) {
    if (input.empty()) in.reset();
    while (out || err || program) {
        const int64_t left_ms = (deadline - mono_now()) / kMillisecond;
        if (left_ms <= 0 || (given_up && given_up())) return false;
        pollfd entries[] = {{out.get(), POLLIN, 0}, {err.get(), POLLIN, 0}, {in.get(), POLLOUT, 0},
                            {program.get(), POLLIN, 0}};
        if (::poll(entries, 4, static_cast<int>(std::min<int64_t>(left_ms, given_up ? 100 : 60'000))) < 0) {
            if (errno == EINTR) continue;
            return false;
        }
        if (entries[0].revents != 0 && !take(out.get(), result.output)) out.reset();
        if (entries[1].revents != 0 && !take(err.get(), result.error_output)) err.reset();
        if (entries[3].revents != 0) program.reset();
        if (entries[2].revents == 0) continue;
        auto sent = ::send(in.get(), input.data(), input.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent > 0) input.remove_prefix(static_cast<size_t>(sent));
        const bool gone = sent < 0 && errno != EAGAIN && errno != EINTR;  // it does not read: its own affair
        if (input.empty() || gone) in.reset();
    }
    return true;
}

int reap_command(pid_t pid) {
    int status = 0;
    while (::waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return status;
}

// A process that waits for a file server or a device may not die until that responds.
void kill_or_abandon(const Launched& child) {
    constexpr int kExitWaitMs = 2000;
    ::kill(-child.pid, SIGKILL);
    pollfd exit{child.pidfd.get(), POLLIN, 0};
    if (child.pidfd && ::poll(&exit, 1, kExitWaitMs) <= 0)
        std::thread(reap_command, child.pid).detach();
    else
        reap_command(child.pid);
}

}  // namespace

Result<CommandOutput> run_command(const std::vector<std::string>& argv, const CommandOptions& options) {
    int ends[2];
    UniqueFd sides[3][2];  // ours, the child's
    // A socket for the input: sending to a reader that is gone must not be a signal.
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return Error::from_errno("socketpair");
    sides[0][0].reset(ends[0]);
    sides[0][1].reset(ends[1]);
    for (int i = 1; i < 3; ++i) {
        if (::pipe2(ends, O_CLOEXEC) != 0) return Error::from_errno("pipe");
        sides[i][0].reset(ends[0]);
        sides[i][1].reset(ends[1]);
    }
    Launch program{.argv = argv, .environment = options.environment};
    program.descriptors = {options.input.empty() ? -1 : sides[0][1].get(), sides[1][1].get(),
                           sides[2][1].get()};
    if (options.inherited_fd >= 0) program.descriptors.push_back(options.inherited_fd);
    program.death_signal = options.death_signal;
    DROVER_TRY(Launched child, launch(program));
    for (auto& side : sides) side[1].reset();

    CommandOutput result;
    const bool in_time = exchange(sides[0][0], sides[1][0], sides[2][0], child.pidfd, options.input,
                                  mono_now() + options.timeout_ns, options.given_up, result);
    if (!in_time && options.grace_ns > 0) {
        ::kill(-child.pid, SIGTERM);
        exchange(sides[0][0], sides[1][0], sides[2][0], child.pidfd, {}, mono_now() + options.grace_ns, {},
                 result);
    }
    if (!in_time) kill_or_abandon(child);
    if (!in_time && options.given_up && options.given_up())
        return make_error(Code::Cancelled, "{}: cancelled", argv[0]);
    if (!in_time)
        return make_error(Code::DeadlineExceeded, "{}: timed out after {}", argv[0],
                          format_duration(options.timeout_ns))
            .with_detail(std::move(result));  // the output so far
    const int status = reap_command(child.pid);
    result.exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    return result;
}

}  // namespace drover
