// SPDX-License-Identifier: Apache-2.0
#include "agent/probe/probe_process.h"

#include <poll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <condition_variable>
#include <csignal>
#include <future>
#include <mutex>
#include <optional>
#include <thread>

#include "base/clock.h"
#include "base/launch.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr size_t kProbeAnswerBytesMax = size_t{4} << 20;
constexpr int kProbePollMs = 100;

std::string encode_probe_request(std::span<const std::string> arguments) {
    std::string request = std::to_string(arguments.size()) + '\0';
    for (const auto& argument : arguments) request += argument.substr(0, argument.find('\0')) + '\0';
    return request;
}

}  // namespace

struct ProbeProcess::Child {
    // The process is killed when the thread that launched it ends, so that thread stays to reap it.
    void run(const Launch& what, std::promise<Status>& started) {
        const auto launched = launch(what);
        if (!launched) return started.set_value(launched.error());
        pid = launched->pid;
        started.set_value({});
        siginfo_t info{};
        // Until it is reaped, kill() cannot hit another process with its ID.
        while (::waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOWAIT) != 0 && errno == EINTR) {
        }
        const std::lock_guard lock(mutex);
        ::waitpid(pid, nullptr, WNOHANG);
        exit_code = info.si_code == CLD_EXITED ? info.si_status : 128 + info.si_status;
        ended.notify_all();
    }

    pid_t pid = 0;
    std::mutex mutex;
    std::condition_variable ended;
    std::optional<int> exit_code;
};

ProbeProcess::ProbeProcess(std::string program)
    : program_(std::move(program)), child_(std::make_shared<Child>()) {}

Result<std::unique_ptr<ProbeProcess>> ProbeProcess::start(const std::string& program) {
    std::unique_ptr<ProbeProcess> process(new ProbeProcess(program));
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0)
        return Error::from_errno("create a socket");
    process->socket_.reset(ends[0]);
    const UniqueFd theirs(ends[1]);
    process->error_output_.reset(::memfd_create("probe-errors", MFD_CLOEXEC));  // /dev/null after a failure
    Launch what{.argv = {program, "serve"}};
    what.descriptors = {theirs.get(), theirs.get(), process->error_output_.get()};
    what.death_signal = SIGKILL;
    std::promise<Status> started;
    auto result = started.get_future();
    try {
        std::thread([child = process->child_, what, started = std::move(started)]() mutable {
            child->run(what, started);
        }).detach();
    } catch (const std::system_error& error) {
        return make_error(Code::Internal, "cannot start a thread for {}: {}", program, error.what());
    }
    if (const Status status = result.get(); !status) return Error(Code::Internal, status.error().message());
    return process;
}

Result<std::string> ProbeProcess::ask(std::span<const std::string> arguments, int64_t deadline,
                                      const std::atomic<bool>& stopping) {
    const std::string request = encode_probe_request(arguments);
    std::string_view unsent = request;
    std::string answer;
    while (!answer.ends_with('\n')) {
        const int64_t left_ms = (deadline - mono_now()) / kMillisecond;
        if (left_ms <= 0 || stopping) return Error(Code::DeadlineExceeded, "no response");
        pollfd ready{socket_.get(), static_cast<short>(unsent.empty() ? POLLIN : POLLOUT), 0};
        if (::poll(&ready, 1, static_cast<int>(std::min<int64_t>(left_ms, kProbePollMs))) <= 0) continue;
        std::array<char, 4096> buffer{};
        const ssize_t count =
            unsent.empty() ? ::recv(socket_.get(), buffer.data(), buffer.size(), MSG_DONTWAIT)
                           : ::send(socket_.get(), unsent.data(), unsent.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
        if (count < 0 && (errno == EINTR || errno == EAGAIN)) continue;
        if (count <= 0) return describe_end();
        if (unsent.empty())
            answer.append(buffer.data(), static_cast<size_t>(count));
        else
            unsent.remove_prefix(static_cast<size_t>(count));
        if (answer.size() > kProbeAnswerBytesMax)
            return make_error(Code::Internal, "{} printed more than {} bytes", program_,
                              kProbeAnswerBytesMax);
    }
    return answer;
}

Error ProbeProcess::describe_end() const {
    std::unique_lock lock(child_->mutex);
    child_->ended.wait_for(lock, std::chrono::seconds(1), [this] { return child_->exit_code.has_value(); });
    std::string text(1024, '\0');
    const ssize_t count = ::pread(error_output_.get(), text.data(), text.size(), 0);
    text.resize(static_cast<size_t>(std::max<ssize_t>(0, count)));
    return make_error(Code::Unavailable, "{} exited with code {}: {}", program_,
                      child_->exit_code.value_or(-1), trim(text));
}

void ProbeProcess::kill() {
    const std::lock_guard lock(child_->mutex);
    if (child_->pid > 0 && !child_->exit_code) ::kill(-child_->pid, SIGKILL);
}

bool ProbeProcess::has_ended() const {
    const std::lock_guard lock(child_->mutex);
    return child_->exit_code.has_value();
}

}  // namespace drover::agent
