// SPDX-License-Identifier: Apache-2.0
// Runs the task and its `exec` commands, and copies their streams within the channel's windows.
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <utility>

#include "drivers/microvm/guest/guest.h"

namespace drover::microvm::guest {
namespace {

// More than the pipes hold. A background process that keeps writing must not delay the exit status.
constexpr size_t kBytesAfterExitMax = 4 << 20;

void close_stream(int& fd) {
    if (fd >= 0) ::close(std::exchange(fd, -1));
}

bool oom_killer_has_run() {
    const std::string counters = read_text("/proc/vmstat");
    return counters.find("\noom_kill ") != std::string::npos &&
           counters.find("\noom_kill 0\n") == std::string::npos;
}

}  // namespace

void Sessions::handle(const Frame& frame) {
    std::string_view payload = frame.payload;
    if (frame.type == Message::Arg) {
        sessions_[frame.session].command.emplace_back(payload);
        return;
    }
    if (frame.type == Message::Signal) {
        const auto signal = take<SignalInfo>(payload);
        if (signal && task_pid_ > 0) ::kill(signal->all_processes != 0 ? -1 : task_pid_, signal->number);
        return;
    }
    const auto found = sessions_.find(frame.session);
    if (found == sessions_.end()) return;
    Session& session = found->second;
    if (frame.type == Message::Run) {
        run(frame.session, session, take<uint32_t>(payload).value_or(0) != 0);
    } else if (frame.type == Message::Stdin) {
        session.input += payload;
    } else if (frame.type == Message::StdinEnd) {
        if (session.terminal) session.input += '\x04';  // a terminal's end of file
        session.input_ended = true;
    } else if (frame.type == Message::Ack) {
        session.unacknowledged -=
            std::min<size_t>(session.unacknowledged, take<uint32_t>(payload).value_or(0));
    } else if (frame.type == Message::Resize) {
        const WindowSize size = take<WindowSize>(payload).value_or(WindowSize());
        const winsize window{size.rows, size.columns, 0, 0};
        ::ioctl(session.process.output[0], TIOCSWINSZ, &window);
    } else if (frame.type == Message::Close) {
        if (session.process.pid > 0 && !session.exit)
            for (const int number : {SIGHUP, SIGKILL}) ::kill(-session.process.pid, number);
        remove(frame.session);
    }
}

void Sessions::run(uint32_t id, Session& session, bool terminal) {
    session.terminal = terminal;
    session.process = spawn(session.command, settings,
                            id == 0    ? Input::None
                            : terminal ? Input::Terminal
                                       : Input::Pipe);
    if (session.process.pid < 0) {
        send(Message::Exit, id,
             pack(ExitInfo{.exit_code = session.process.exit_code}, session.process.error));
        return remove(id);
    }
    if (id == 0) task_pid_ = session.process.pid;
    if (id == 0) send(Message::Started, id);
}

void Sessions::remove(uint32_t id) {
    Process& process = sessions_[id].process;
    for (int* fd : {&process.input, &process.output[0], &process.output[1]}) close_stream(*fd);
    sessions_.erase(id);
}

void Sessions::reap() {
    int status = 0;
    for (pid_t pid; (pid = ::waitpid(-1, &status, WNOHANG)) > 0;)
        for (auto& [id, session] : sessions_) {
            if (session.process.pid != pid || session.exit) continue;
            const int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
            session.exit = {signal != 0 ? 128 + signal : WEXITSTATUS(status), signal,
                            id == 0 && oom_killer_has_run()};
            if (id == 0) ::kill(-1, SIGKILL);
        }
}

void Sessions::add_poll_fds(std::vector<pollfd>& fds) const {
    for (const auto& [id, session] : sessions_) {
        if (!session.input.empty()) fds.push_back({session.process.input, POLLOUT, 0});
        if (session.unacknowledged < kWindowBytes)
            for (const int fd : session.process.output) fds.push_back({fd, POLLIN, 0});
    }
}

void Sessions::write_input(uint32_t id, Session& session) {
    if (!session.input.empty()) {
        const ssize_t written = ::write(session.process.input, session.input.data(), session.input.size());
        if (written < 0 && errno == EAGAIN) return;
        // Input that the command no longer accepts is dropped.
        const size_t consumed = written < 0 ? session.input.size() : static_cast<size_t>(written);
        session.input.erase(0, consumed);
        send(Message::Ack, id, pack(static_cast<uint32_t>(consumed)));
    }
    if (session.input.empty() && session.input_ended) close_stream(session.process.input);
}

void Sessions::read_output(uint32_t id, Session& session, int stream) {
    int& fd = session.process.output[stream];
    char buffer[kChunkBytes];
    // Each stream gets half of a turn, so that neither can starve the other.
    for (size_t quota = (kWindowBytes - session.unacknowledged + 1) / (2 - stream);
         fd >= 0 && quota > 0 && session.unacknowledged < kWindowBytes;) {
        const size_t wanted = std::min({sizeof buffer, quota, kWindowBytes - session.unacknowledged});
        const ssize_t result = ::read(fd, buffer, wanted);
        if (result < 0 && errno == EAGAIN && !session.exit) return;
        if (result <= 0) return close_stream(fd);
        const auto size = static_cast<size_t>(result);
        send(stream == 0 ? Message::Stdout : Message::Stderr, id, {buffer, size});
        quota -= size;
        session.unacknowledged += size;
        if (session.exit && (session.bytes_after_exit += size) > kBytesAfterExitMax) close_stream(fd);
    }
}

void Sessions::pump() {
    std::vector<uint32_t> ended;
    for (auto& [id, session] : sessions_) {
        if (session.process.pid < 0) continue;
        write_input(id, session);
        for (const int stream : {0, 1}) read_output(id, session, stream);
        if (session.exit && session.process.output[0] < 0 && session.process.output[1] < 0)
            ended.push_back(id);
    }
    for (const uint32_t id : ended) {
        if (id == 0) return_files();
        send(Message::Exit, id, pack(*sessions_[id].exit));
        remove(id);
    }
}

}  // namespace drover::microvm::guest
