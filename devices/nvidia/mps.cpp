// SPDX-License-Identifier: Apache-2.0
#include "devices/nvidia/mps.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <filesystem>

#include "base/files.h"
#include "base/strings.h"

namespace drover::devices {
namespace {

// Returns the PID of the process that listens on the socket, or 0 if that is unknown.
Result<pid_t> listener_pid(const std::string& path) {
    struct stat info {};
    if (::lstat(path.c_str(), &info) != 0) return Error::from_errno(path);
    if (!S_ISSOCK(info.st_mode)) return make_error(Code::FailedPrecondition, "{} is not a socket", path);
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    if (path.size() >= sizeof address.sun_path) return Error::from_errno(path, ENAMETOOLONG);
    path.copy(address.sun_path, path.size());
    const UniqueFd connection(::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (::connect(connection.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
        // A full backlog or another socket type still proves that the socket has an owner.
        if (errno == EAGAIN || errno == EPROTOTYPE) return 0;
        return Error::from_errno(path);
    }
    ucred peer{};
    socklen_t size = sizeof peer;
    return ::getsockopt(connection.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 ? peer.pid : 0;
}

}  // namespace

Status check_mps_daemon(const MpsDaemon& daemon) {
    const auto pid = listener_pid(daemon.pipe_directory + "/control");
    if (!pid)
        return make_error(Code::FailedPrecondition,
                          "no MPS daemon listens in {} ({}): start nvidia-cuda-mps-control -d with "
                          "CUDA_MPS_PIPE_DIRECTORY set to it",
                          daemon.pipe_directory, pid.error().message());
    std::error_code ignored;
    if (const auto shm = fmt::format("/proc/{}/root/dev/shm", *pid);
        path_exists(shm) && !std::filesystem::equivalent(shm, daemon.shm_directory, ignored))
        return make_error(
            Code::FailedPrecondition,
            "the MPS daemon's /dev/shm is not {}: set mps_shm_directory to its path on the host",
            daemon.shm_directory);
    return {};
}

Status add_mps_client(const MpsDaemon& daemon, size_t gpus, const sdk::DeviceShare& share,
                      sdk::DeviceReservation& out) {
    DROVER_CHECK(check_mps_daemon(daemon));
    out.env["CUDA_MPS_PIPE_DIRECTORY"] = daemon.pipe_directory;
    out.env["CUDA_MPS_ACTIVE_THREAD_PERCENTAGE"] =
        std::to_string(std::max(1, static_cast<int>(share.part * 100)));
    if (share.memory_mb > 0) {
        std::vector<std::string> limits;
        for (size_t i = 0; i < gpus; ++i) limits.push_back(fmt::format("{}={}M", i, share.memory_mb));
        out.env["CUDA_MPS_PINNED_DEVICE_MEM_LIMIT"] = join(limits, ",");
        out.list_variables.emplace_back("CUDA_MPS_PINNED_DEVICE_MEM_LIMIT");
    }
    out.mounts.push_back({.task_path = daemon.pipe_directory, .host_path = daemon.pipe_directory});
    out.mounts.push_back({.task_path = "/dev/shm", .host_path = daemon.shm_directory});
    return {};
}

}  // namespace drover::devices
