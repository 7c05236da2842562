// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/init_client.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstring>
#include <functional>
#include <thread>

#include "base/clock.h"
#include "base/directory.h"
#include "base/files.h"
#include "base/strings.h"
#include "plugin-sdk/process/spec_writer.h"
#include "plugin-sdk/shim/init_wire.h"

namespace drover::sdk {
namespace {

using shim::InitFrame;
using shim::InitFrameType;

constexpr int64_t kInitResponseNs = 5 * kSecond;
constexpr int kInitPollMs = 100;
constexpr uint64_t kInitStatusBytesMax = 4096;

// Returns false if the connection has ended.
bool send_to_init(int connection, InitFrame frame, std::string_view bytes = {}) {
    std::string message(reinterpret_cast<const char*>(&frame), sizeof frame);
    message += bytes;
    for (std::string_view rest = message; !rest.empty();) {
        const ssize_t sent = ::send(connection, rest.data(), rest.size(), MSG_NOSIGNAL);
        if (sent < 0 && errno != EINTR) return false;
        rest.remove_prefix(static_cast<size_t>(std::max<ssize_t>(sent, 0)));
    }
    return true;
}

// Returns Unavailable at the connection's end, or the error of `may_wait`, which is asked while nothing
// arrives.
Status receive_from_init(int connection, void* data, size_t size, const std::function<Status()>& may_wait) {
    for (size_t done = 0; done < size;) {
        pollfd item{connection, POLLIN, 0};
        if (::poll(&item, 1, kInitPollMs) <= 0) {
            DROVER_CHECK(may_wait());
            continue;
        }
        const ssize_t received = ::recv(connection, static_cast<char*>(data) + done, size - done, 0);
        if (received <= 0) return Error(Code::Unavailable, "the task's init closed the connection");
        done += static_cast<size_t>(received);
    }
    return {};
}

Result<UniqueFd> connect_in(const std::string& init_dir) {
    DROVER_TRY(const auto dir, Directory::open(init_dir));
    DROVER_TRY(const auto file, dir.find(shim::kInitSocket));
    // A link could lead to any socket of the host.
    if (!S_ISSOCK(file.mode)) return Error(Code::PermissionDenied, "the task has replaced its init's socket");
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    file.proc_path().copy(address.sun_path, sizeof address.sun_path - 1);
    UniqueFd connection(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (::connect(connection.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 ||
        ::fcntl(connection.get(), F_SETFL, 0) != 0)
        return Error::from_errno("connect to the task's init");
    return connection;
}

// Sends the request and then the user's input, until the stream is cancelled.
void forward_exec_input(int connection, InitFrame request, const std::string& command, ExecStream& stream) {
    send_to_init(connection, request, command);
    for (ExecInput input = stream.read(); !std::holds_alternative<ExecCancelled>(input);
         input = stream.read()) {
        if (const auto* typed = std::get_if<ExecStdin>(&input)) {
            for (size_t at = 0; at < typed->bytes.size(); at += shim::kInitChunkBytesMax) {
                const auto chunk = std::string_view(typed->bytes).substr(at, shim::kInitChunkBytesMax);
                send_to_init(connection, {InitFrameType::Stdin, static_cast<uint32_t>(chunk.size())}, chunk);
            }
        } else if (const auto* size = std::get_if<TerminalSize>(&input)) {
            const auto field = [](int32_t count) {
                return static_cast<uint32_t>(std::clamp(count, 0, 0xffff));
            };
            send_to_init(connection, {InitFrameType::Resize, field(size->rows) << 16 | field(size->columns)});
        } else {
            send_to_init(connection, {InitFrameType::StdinClosed});
        }
    }
}

ExitResult exit_of_wait_status(int status) {
    ExitResult exit;
    exit.signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    exit.exit_code = exit.signal != 0 ? 128 + exit.signal : WEXITSTATUS(status);
    return exit;
}

Result<ExitResult> forward_exec_output(int connection, const std::string& command, ExecStream& stream,
                                       const std::function<Status()>& is_wanted) {
    for (std::string bytes;;) {
        DROVER_CHECK(is_wanted());
        InitFrame frame;
        DROVER_CHECK(receive_from_init(connection, &frame, sizeof frame, is_wanted));
        const auto value = static_cast<int>(frame.value);
        if (frame.type == InitFrameType::Done) return exit_of_wait_status(value);
        if (frame.type == InitFrameType::Failed)
            return make_error(Code::Unknown, "failed to start command: {}: {}", command,
                              value == ENOENT ? "executable file not found" : std::strerror(value));
        const bool is_output = frame.type == InitFrameType::Stdout || frame.type == InitFrameType::Stderr;
        if (!is_output || frame.value > shim::kInitChunkBytesMax)
            return Error(Code::DataLoss, "the task's init sent an invalid frame");
        bytes.resize(frame.value);
        DROVER_CHECK(receive_from_init(connection, bytes.data(), bytes.size(), is_wanted));
        DROVER_CHECK(frame.type == InitFrameType::Stdout ? stream.write_stdout(bytes)
                                                         : stream.write_stderr(bytes));
    }
}

}  // namespace

std::string InitClient::read_status() const {
    return read_file(status_file_, kInitStatusBytesMax).value_or("");
}

bool InitClient::exists() const {
    return path_exists(status_file_);
}

std::optional<Status> InitClient::start_result() const {
    const std::string status = read_status();
    if (status.empty()) return std::nullopt;
    return status.front() == shim::kInitFailed ? Error(Code::InvalidArgument, status.substr(1)) : Status();
}

ExitResult InitClient::command_exit(ExitResult runtime_exit) const {
    const std::string status = read_status();
    const auto recorded =
        status.starts_with(shim::kInitStarted) ? parse_uint(status.substr(1)) : std::nullopt;
    if (!recorded && (!runtime_exit.successful() || !exists())) return runtime_exit;
    // Without a record the init was killed, whatever its runtime reports, and the command with it.
    ExitResult exit = exit_of_wait_status(static_cast<int>(recorded.value_or(SIGKILL)));
    exit.oom_kills = runtime_exit.oom_kills;
    exit.node_out_of_memory = runtime_exit.node_out_of_memory;
    exit.oom_killed = exit.oom_kills > 0 && exit.exit_code == 128 + SIGKILL;
    return exit;
}

// A task that was recovered during its start may have no init yet.
Result<UniqueFd> InitClient::connect(const ProcessTask& task) const {
    const int64_t deadline = mono_now() + kInitResponseNs;
    while (!task.status().ended()) {
        auto connection = connect_in(dir_);
        if (connection || mono_now() > deadline) return connection;
        task.wait(10 * kMillisecond);
    }
    return make_error(Code::FailedPrecondition, "task {} is not running", task.id());
}

Status InitClient::signal(const ProcessTask& task, int number, SignalTarget target) const {
    DROVER_TRY(const UniqueFd connection, connect(task));
    const auto type = target == SignalTarget::All ? InitFrameType::SignalAll : InitFrameType::Signal;
    send_to_init(connection.get(), {type, static_cast<uint32_t>(number)});
    const auto is_in_time = [deadline = mono_now() + kInitResponseNs]() -> Status {
        if (mono_now() < deadline) return {};
        return Error(Code::DeadlineExceeded, "the task's init did not confirm the signal");
    };
    InitFrame response;
    DROVER_CHECK(receive_from_init(connection.get(), &response, sizeof response, is_in_time));
    if (response.type == InitFrameType::Done) return {};
    return Error::from_errno("signal the task", static_cast<int>(response.value));
}

Result<ExitResult> InitClient::exec(const ProcessTask& task, const ExecRequest& request,
                                    ExecStream& stream) const {
    if (request.command.empty()) return Error(Code::InvalidArgument, "command: must not be empty");
    ProcessSpec spec;
    spec.task_id = task.id();
    spec.command = shim::kInitDir;
    spec.args = request.command;
    DROVER_TRY(const std::string command, encode_words(spec));
    DROVER_TRY(const UniqueFd connection, connect(task));

    const InitFrame first{request.tty ? InitFrameType::ExecTerminal : InitFrameType::Exec,
                          static_cast<uint32_t>(command.size())};
    std::atomic<bool> cancelled = false;
    std::thread input([&] {
        forward_exec_input(connection.get(), first, command, stream);
        cancelled = true;
    });
    // That thread does not see a cancellation while the command refuses its input, so ask the stream too.
    const auto is_wanted = [&] {
        return cancelled ? Error(Code::Cancelled, "the command was cancelled") : stream.write_stdout("");
    };
    auto exit = forward_exec_output(connection.get(), request.command.front(), stream, is_wanted);
    ::shutdown(connection.get(), SHUT_RDWR);
    stream.interrupt();
    input.join();
    // The kernel kills all processes of a sandbox when its init exits.
    if (!exit && exit.error().code() == Code::Unavailable) return exit_of_wait_status(SIGKILL);
    return exit;
}

}  // namespace drover::sdk
