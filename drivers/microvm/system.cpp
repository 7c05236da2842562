// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/system.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>

#include "drover/exec_process.h"

namespace drover::microvm {
namespace {

struct PathParts {
    Directory parent;
    std::string name;
};

Result<PathParts> open_parent(const std::string& path) {
    const size_t name = path.rfind('/') + 1;
    DROVER_TRY(Directory parent, Directory::open(path.substr(0, name)));
    return PathParts{std::move(parent), path.substr(name)};
}

Status with_address(int socket, const std::string& dir, const std::string& name,
                    int (*call)(int, const sockaddr*, socklen_t)) {
    const UniqueFd parent(::open(dir.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (!parent) return Error::from_errno(dir);
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    fmt::format_to_n(address.sun_path, sizeof address.sun_path - 1, "/proc/self/fd/{}/{}", parent.get(),
                     name);
    if (call(socket, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0)
        return Error::from_errno(dir + "/" + name);
    return {};
}

}  // namespace

int64_t monotonic_ns() {
    return std::chrono::nanoseconds(std::chrono::steady_clock::now().time_since_epoch()).count();
}

int milliseconds_until(int64_t deadline_ns) {
    return static_cast<int>(std::clamp<int64_t>((deadline_ns - monotonic_ns()) / 1'000'000 + 1, 0, 60'000));
}

bool file_exists(const std::string& path) {
    return ::access(path.c_str(), F_OK) == 0;
}

Result<std::string> resolve_path(const std::string& path) {
    char resolved[PATH_MAX];
    if (::realpath(path.c_str(), resolved) == nullptr) return Error::from_errno(path);
    return std::string(resolved);
}

Result<std::string> load_file(const std::string& path, uint64_t bytes_max) {
    const UniqueFd file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    if (!file) return Error::from_errno(path);
    std::string bytes;
    for (char buffer[16 << 10];;) {
        const ssize_t size = ::read(file.get(), buffer, sizeof buffer);
        if (size < 0) return Error::from_errno(path);
        if (size == 0) return bytes;
        bytes.append(buffer, static_cast<size_t>(size));
        if (bytes.size() > bytes_max)
            return make_error(Code::ResourceExhausted, "{}: expected at most {} bytes", path, bytes_max);
    }
}

Status save_file(const std::string& path, std::string_view bytes, mode_t mode) {
    DROVER_TRY(const PathParts parts, open_parent(path));
    return parts.parent.write(parts.name, bytes, {.mode = mode});
}

Status write_fully(int fd, std::string_view bytes) {
    while (!bytes.empty()) {
        const ssize_t written = ::write(fd, bytes.data(), bytes.size());
        if (written < 0 && errno != EINTR) return Error::from_errno("write");
        bytes.remove_prefix(static_cast<size_t>(std::max<ssize_t>(written, 0)));
    }
    return {};
}

Status create_dir(const std::string& path) {
    for (size_t end = 0; end != std::string::npos;) {
        end = path.find('/', end + 1);
        if (::mkdir(path.substr(0, end).c_str(), 0700) != 0 && errno != EEXIST)
            return Error::from_errno("mkdir " + path.substr(0, end));
    }
    return {};
}

Status delete_tree(const std::string& path) {
    const auto parts = open_parent(path);
    if (!parts) return parts.error().code() == Code::NotFound ? Status() : Status(parts.error());
    return parts->parent.remove_all(parts->name);
}

std::vector<std::string> split_text(std::string_view text, char separator) {
    std::vector<std::string> parts(1);
    for (const char c : text) c == separator ? void(parts.emplace_back()) : parts.back().push_back(c);
    return parts;
}

std::string short_hash(std::string_view text) {
    uint64_t hash = 0xcbf29ce484222325;  // FNV-1a
    for (const char c : text) hash = (hash ^ static_cast<uint8_t>(c)) * 0x100000001b3;
    return fmt::format("{:016x}", hash);
}

Result<std::string> find_tool(const std::string& name, std::string_view package) {
    const char* path = std::getenv("PATH");
    const auto dirs =
        fmt::format("{}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", path ? path : "");
    for (const std::string& dir : split_text(dirs, ':'))
        if (auto file = dir + "/" + name; dir.starts_with('/') && ::access(file.c_str(), X_OK) == 0)
            return file;
    return make_error(Code::FailedPrecondition, "{} is not on PATH; install {}", name, package);
}

Status run_tool(const std::string& program, std::vector<std::string> args, int64_t timeout_ns,
                const std::string& network_namespace) {
    sdk::ExecProgram command;
    command.command = program;
    command.args = std::move(args);
    command.network_namespace = network_namespace;
    DROVER_TRY(const auto output, sdk::run_exec_captured(command, timeout_ns, 1000));
    if (output.exit.successful()) return {};
    std::string text = output.stderr_bytes + output.stdout_bytes;
    std::ranges::replace(text, '\n', ' ');
    return make_error(Code::FailedPrecondition, "{} exited with {}: {}", program, output.exit.exit_code,
                      text);
}

Status listen_at(int socket, const std::string& dir, const std::string& name) {
    DROVER_CHECK(with_address(socket, dir, name, ::bind));
    return ::listen(socket, 128) == 0 ? Status() : Error::from_errno("listen");
}

Result<UniqueFd> connect_to(const std::string& dir, const std::string& name) {
    // A non-blocking connect() fails if the backlog is full, where a blocking one would hang.
    UniqueFd socket(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    if (!socket) return Error::from_errno("socket");
    DROVER_CHECK(with_address(socket.get(), dir, name, ::connect));
    ::fcntl(socket.get(), F_SETFL, 0);
    return socket;
}

}  // namespace drover::microvm
