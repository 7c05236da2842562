// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/shim_client.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/embedded_file.h"
#include "base/files.h"
#include "base/hash.h"
#include "base/launch.h"
#include "base/sys/unix_socket.h"

DROVER_EMBEDDED_FILE(drover_shim_program, DROVER_SHIM_FILE)

namespace drover::sdk {
namespace {

constexpr int64_t kBusyNs = 10 * kSecond;
constexpr int kLaunchTries = 3;
constexpr size_t kCommandLineRoom = 512;

Result<UniqueFd> copy_in_memory(const std::string& path) {
    DROVER_TRY(const std::string bytes, read_file(path, 64 << 20));
    UniqueFd copy(::memfd_create("drover-shim", MFD_CLOEXEC));
    if (!copy) return Error::from_errno("memfd_create");
    DROVER_CHECK(write_all(copy.get(), bytes).context("copy the shim"));
    return copy;
}

// Waits for input until `deadline`; false: it passed.
bool readable_until(int fd, int64_t deadline) {
    for (;;) {
        int64_t left = deadline - mono_now();
        if (left < 0) return false;
        pollfd item{fd, POLLIN, 0};
        int n = ::poll(&item, 1, static_cast<int>(std::min<int64_t>(left / kMillisecond + 1, 60'000)));
        if (n > 0) return true;
    }
}

// Reads exactly `size` bytes; Unavailable at an early end.
Status read_exactly(int fd, void* data, size_t size, int64_t deadline) {
    char* at = static_cast<char*>(data);
    while (size > 0) {
        if (!readable_until(fd, deadline))
            return make_error(Code::DeadlineExceeded, "the shim did not respond in time");
        ssize_t n = ::read(fd, at, size);
        if (n < 0 && errno == EINTR) continue;
        if (n <= 0) return make_error(Code::Unavailable, "the shim closed the connection");
        at += n;
        size -= static_cast<size_t>(n);
    }
    return {};
}

bool same_file_content(const std::string& path, std::string_view bytes) {
    struct stat st {};
    if (::lstat(path.c_str(), &st) != 0 || !S_ISREG(st.st_mode) || st.st_uid != ::geteuid() ||
        static_cast<size_t>(st.st_size) != bytes.size() || (st.st_mode & 0100) == 0)
        return false;
    auto found = read_file(path, bytes.size());
    return found && *found == bytes;
}

}  // namespace

Result<std::string> materialise_shim(const std::string& state_dir) {
    const std::string_view bytes = drover_shim_program();
    const std::string path =
        join_path(state_dir, fmt::format(".shim-{:016x}", fnv64(bytes.data(), bytes.size())));
    if (same_file_content(path, bytes)) return path;
    // Written under a name of its own and renamed: whoever is late replaces it by the same bytes.
    DROVER_CHECK(write_file_durable(path, bytes, 0700).context("install the shim"));
    return path;
}

Result<shim::Record> read_record(int dir_fd) {
    const UniqueFd fd(::openat(dir_fd, shim::kTaskFile, O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
    if (!fd) return Error::from_errno("open the task's state file");
    shim::Records records = {};
    if (::pread(fd.get(), &records, sizeof records, 0) < 0)
        return Error::from_errno("read the task's state file");
    if (const shim::Record* newest = shim::newest_record(records)) return *newest;
    return make_error(Code::NotFound, "the task has no record");
}

Result<shim::Record> read_end(int dir_fd) {
    DROVER_TRY(const shim::Record record, read_record(dir_fd));
    if (record.phase >= shim::Phase::Exited) return record;
    return make_error(Code::NotFound, "the task has not ended");
}

Status sync_records(int dir_fd) {
    const UniqueFd fd(::openat(dir_fd, shim::kTaskFile, O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
    if (fd ? ::fsync(fd.get()) == 0 : errno == ENOENT) return {};
    return Error::from_errno("sync the task's state file");
}

void forget_records(int dir_fd) {
    const UniqueFd fd(::openat(dir_fd, shim::kTaskFile, O_WRONLY | O_CLOEXEC | O_NOFOLLOW));
    const shim::Records none = {};
    if (fd) static_cast<void>(!::pwrite(fd.get(), &none, sizeof none, 0));
}

Result<UniqueFd> ShimServer::launch() const {
    int ends[2];
    if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return Error::from_errno("socketpair");
    UniqueFd ours(ends[0]), theirs(ends[1]);
    Launch server{.argv = {"shim-server", "serve"}, .file = shim_};
    server.argv.insert(server.argv.end(), join_files_.begin(), join_files_.end());
    server.argv.emplace_back(kCommandLineRoom, ' ');  // for the command lines of its shims
    server.descriptors = {-1, 1, 2, theirs.get()};
    std::vector<std::string> environment;  // of tests alone
    for (const char* variable : {"DROVER_BOOT_ID_FILE", "DROVER_SHIM_FAILPOINT"})
        if (const char* value = ::getenv(variable)) environment.push_back(fmt::format("{}={}", variable, value));
    server.environment = &environment;
    UniqueFd copy;
    // ETXTBSY: a plugin that has just put the shim into place was starting a process meanwhile, which has a copy of the
    // descriptor that it was written by until it becomes another program.
    for (const int64_t deadline = mono_now() + kBusyNs;; sys::nap_ms(2)) {
        int exec_errno = 0;
        auto first = drover::launch(server, &exec_errno);
        if (first) {  // it only forks the one that stays, which then belongs to init
            while (::waitpid(first->pid, nullptr, 0) < 0 && errno == EINTR) {
            }
            return ours;
        }
        if (exec_errno == EACCES && !copy) {  // mounted noexec; from memory it runs all the same
            DROVER_TRY(copy, copy_in_memory(shim_));
            server.file = fmt::format("/proc/self/fd/{}", server.descriptors.size());
            server.descriptors.push_back(copy.get());
        } else if (exec_errno != ETXTBSY || mono_now() > deadline) {
            return std::move(first).error().context(fmt::format("start the shim {}", shim_));
        }
    }
}

bool ShimServer::died(uint64_t server) {
    const auto alive = [&] {
        std::lock_guard lock(mutex_);
        pollfd item{orders_.get(), 0, 0};
        return orders_ && server == servers_ && ::poll(&item, 1, 0) == 0;
    };
    // Who dies closes its sockets one after the other, and that of an order may go first.
    for (const int64_t deadline = mono_now() + 100 * kMillisecond; alive(); sys::nap_ms(2))
        if (mono_now() > deadline) return false;
    return true;
}

Result<ShimServer::Started> ShimServer::start(shim::Verb verb, const std::string& dir, int pidfd) {
    int ends[2];
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return Error::from_errno("socketpair");
    UniqueFd ours(ends[0]);
    const UniqueFd theirs(ends[1]);
    if (dir.size() >= sizeof(shim::Order::dir)) return make_error(Code::InvalidArgument, "{}: path too long", dir);

    const int fds[2] = {theirs.get(), pidfd};
    const size_t fds_bytes = (pidfd >= 0 ? 2 : 1) * sizeof(int);
    alignas(cmsghdr) char control[CMSG_SPACE(sizeof fds)] = {};
    iovec parts[2] = {{&verb, sizeof verb}, {const_cast<char*>(dir.c_str()), dir.size() + 1}};
    msghdr message{};
    message.msg_iov = parts;
    message.msg_iovlen = 2;
    message.msg_control = control;
    message.msg_controllen = CMSG_SPACE(fds_bytes);
    cmsghdr* const header = CMSG_FIRSTHDR(&message);
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(fds_bytes);
    std::memcpy(CMSG_DATA(header), fds, fds_bytes);

    std::lock_guard lock(mutex_);
    for (int tries = 0;; ++tries) {
        if (!orders_) {
            DROVER_TRY(orders_, launch());
            ++servers_;
        }
        if (::sendmsg(orders_.get(), &message, MSG_NOSIGNAL) >= 0) return Started{std::move(ours), servers_};
        const int failed = errno;
        if (failed == EINTR) continue;
        orders_.reset();  // it was killed
        if (tries == kLaunchTries) return Error::from_errno("request a shim from the fork server", failed);
    }
}

Result<shim::Record> await_record(int fd, int64_t timeout_ns) {
    shim::Record record;
    DROVER_CHECK(read_exactly(fd, &record, sizeof record, mono_now() + timeout_ns));
    if (!shim::record_ok(record)) return make_error(Code::DataLoss, "the shim sent an invalid record");
    return record;
}

bool shim_alive(int dir_fd) {
    UniqueFd fd(::openat(dir_fd, shim::kTaskFile, O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
    if (!fd) return false;
    return ::flock(fd.get(), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
}

Result<UniqueFd> lock_task_dir(int dir_fd, int64_t timeout_ns) {
    for (const int64_t deadline = mono_now() + timeout_ns;; sys::nap_ms(2)) {
        UniqueFd fd(::openat(dir_fd, shim::kTaskFile, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
        if (!fd) return Error::from_errno("open the task's state file");
        struct stat st {};
        if (::flock(fd.get(), LOCK_EX | LOCK_NB) == 0 && ::fstat(fd.get(), &st) == 0 && st.st_nlink > 0)
            return fd;
        if (mono_now() > deadline)
            return make_error(Code::Unavailable, "the task's shim still holds its lock");
    }
}

Result<UniqueFd> connect_shim(int dir_fd) {
    UniqueFd fd(sys::connect_at(dir_fd, shim::kSocketFile));
    if (fd) return fd;
    return make_error(Code::Unavailable, "connect to the shim: {}", std::strerror(errno));
}

Status send_request(int fd, shim::FrameType type, const void* payload, uint32_t bytes, uint32_t id) {
    char frame[sizeof(shim::FrameHeader) + sizeof(shim::StopRequest)];
    DROVER_ASSERT(bytes <= sizeof(shim::StopRequest));
    shim::FrameHeader header = shim::make_frame(type, bytes, id);
    std::memcpy(frame, &header, sizeof header);
    if (bytes) std::memcpy(frame + sizeof header, payload, bytes);
    const ssize_t size = static_cast<ssize_t>(sizeof header + bytes);
    if (::send(fd, frame, static_cast<size_t>(size), MSG_NOSIGNAL) != size)
        return make_error(Code::Unavailable, "send to the shim: {}", std::strerror(errno));
    return {};
}

Result<shim::Record> await_reply(int fd, uint32_t id, int64_t timeout_ns) {
    const int64_t deadline = mono_now() + timeout_ns;
    for (;;) {
        shim::FrameHeader header;
        shim::Record record;
        DROVER_CHECK(read_exactly(fd, &header, sizeof header, deadline));
        if (header.magic != shim::kFrameMagic || header.bytes != sizeof record)
            return make_error(Code::DataLoss, "the shim sent an invalid frame");
        DROVER_CHECK(read_exactly(fd, &record, sizeof record, deadline));
        if (!shim::record_ok(record)) return make_error(Code::DataLoss, "the shim sent a damaged record");
        if (header.id != id) continue;
        if (header.type == shim::FrameType::State) return record;
        if (record.error_number == EINVAL)
            return make_error(Code::InvalidArgument, "{}: {}", record.message, std::strerror(EINVAL));
        return make_error(Code::FailedPrecondition, "{}: {}", record.message,
                          std::strerror(record.error_number));
    }
}

}  // namespace drover::sdk
