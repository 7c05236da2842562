// SPDX-License-Identifier: Apache-2.0
#include "adopt/process.h"

#include <grpcpp/create_channel_posix.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/codegen/client_unary_call.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/rpc_method.h>
#include <limits.h>
#include <signal.h>

#include "base/process_exit.h"
#include "base/sys/unix_socket.h"

namespace drover::migrate {
namespace {

constexpr std::chrono::seconds kCallTimeout{20};
constexpr int kExitTimeoutMs = 10'000;

std::string boot_id_bytes() {
    uint8_t id[16] = {};
    sys::read_boot_id(id);
    return {std::begin(id), std::end(id)};
}

// Goes through the process's root directory, because Nomad's service may have had a private /tmp.
Result<UniqueFd> connect_to(const ProcessRef& process) {
    const size_t name = process.socket().rfind('/') + 1;
    const auto path = fmt::format("/proc/{}/root{}", process.pid(), process.socket().substr(0, name));
    const UniqueFd dir(::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    UniqueFd fd(dir ? sys::connect_at(dir.get(), process.socket().c_str() + name, SOCK_NONBLOCK) : -1);
    if (!fd) return Error::from_errno("connect to " + process.socket());
    ucred peer{};
    socklen_t size = sizeof peer;
    if (::getsockopt(fd.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0 || peer.pid != process.pid())
        return make_error(Code::NotFound, "another process listens on {}", process.socket());
    return fd;
}

}  // namespace

ProcessRef identify_process(pid_t pid) {
    ProcessRef process;
    const auto stat = sys::read_proc_stat(pid);
    if (!stat.found) return process;
    process.set_pid(pid);
    process.set_start_ticks(stat.start_ticks);
    process.set_boot_id(boot_id_bytes());
    return process;
}

bool process_exists(const ProcessRef& process) {
    const auto now = identify_process(process.pid());
    return now.pid() > 1 && now.start_ticks() == process.start_ticks() && now.boot_id() == process.boot_id();
}

bool process_runs(const ProcessRef& process) {
    return sys::read_proc_stat(process.pid()).state != 'Z' && process_exists(process);
}

Result<UniqueFd> open_process(const ProcessRef& process) {
    if (process_exists(process)) {
        auto pidfd = watch_process_exit(process.pid());
        if (process_exists(process)) return pidfd;  // so the PID was not reused in between
    }
    return Error(Code::NotFound, "the process has exited");
}

Status call_process(const ProcessRef& process, const char* method, google::protobuf::MessageLite* response) {
    using Message = google::protobuf::MessageLite;
    if (!process_runs(process)) return Error(Code::NotFound, "the process has exited");
    DROVER_TRY(auto socket, connect_to(process));
    const auto channel = grpc::CreateInsecureChannelFromFd("nomad", socket.release());
    grpc::ClientContext context;
    context.set_deadline(std::chrono::system_clock::now() + kCallTimeout);
    ExecutorExit empty, ignored;  // all empty messages have the same encoding
    const auto status = grpc::internal::BlockingUnaryCall<Message, Message>(
        channel.get(), grpc::internal::RpcMethod(method, grpc::internal::RpcMethod::NORMAL_RPC), &context,
        empty, response ? response : &ignored);
    if (!status.ok()) return make_error(Code::Unknown, "{}: {}", method, status.error_message());
    return {};
}

Status kill_process(const ProcessRef& process) {
    const auto pidfd = open_process(process);
    if (!pidfd) return pidfd.error().code() == Code::NotFound ? Status() : pidfd.error();
    if (!process.socket().empty())
        ::unlink(fmt::format("/proc/{}/root{}", process.pid(), process.socket()).c_str());
    signal_process(pidfd->get(), process.pid(), SIGKILL);
    if (sys::pidfd_exited(pidfd->get(), kExitTimeoutMs)) return {};
    return make_error(Code::DeadlineExceeded, "process {} is still running after SIGKILL", process.pid());
}

Result<std::string> adopt_helper_path(std::string_view prefix) {
    char buffer[PATH_MAX] = {};
    if (::readlink("/proc/self/exe", buffer, sizeof buffer - 1) < 0)
        return Error::from_errno("read /proc/self/exe");
    const std::string_view self = buffer;
    return fmt::format("{}/{}/libexec/drover/drover-adopt", self.substr(0, self.rfind('/')), prefix);
}

}  // namespace drover::migrate
