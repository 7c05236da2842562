// SPDX-License-Identifier: Apache-2.0
#include "base/systemd.h"

#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <map>

#include "base/fd.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::systemd {

bool runs_as_unit() {
    const char* path = std::getenv("NOTIFY_SOCKET");
    return path != nullptr && *path != '\0';
}

void notify(std::string_view message) {
    const char* path = std::getenv("NOTIFY_SOCKET");
    const size_t length = path == nullptr ? 0 : std::strlen(path);
    sockaddr_un address{};
    if (length == 0 || length >= sizeof address.sun_path) return;
    address.sun_family = AF_UNIX;
    std::memcpy(address.sun_path, path, length);
    if (address.sun_path[0] == '@') address.sun_path[0] = 0;
    const UniqueFd fd(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    if (!fd) return;
    ::sendto(fd.get(), message.data(), message.size(), MSG_NOSIGNAL, reinterpret_cast<sockaddr*>(&address),
             static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + length));
}

Result<std::string> systemctl(std::vector<std::string> arguments, int64_t timeout_ns) {
    const auto command = "systemctl " + join(arguments, " ");
    arguments.insert(arguments.begin(), "/bin/systemctl");
    // With NOTIFY_SOCKET, systemctl would send its own exit status to this process's unit.
    const std::vector<std::string> environment{"LC_ALL=C"};
    DROVER_TRY(
        auto done,
        run_command(arguments, {.timeout_ns = timeout_ns, .environment = &environment}).context(command));
    if (done.exit_code == 0) return std::move(done.output);
    return make_error(Code::FailedPrecondition, "{}: {}", command, trim(done.both()));
}

std::vector<MountUnit> mounts_of(const std::string& path, int64_t timeout_ns) {
    std::vector<std::string> command{"show", "--property=Id,ActiveState,WantedBy,RequiredBy", "--"};
    for (auto dir = std::filesystem::path(path).lexically_normal(); dir.has_relative_path();
         dir = dir.parent_path())
        command.insert(command.begin() + 3, dir);
    std::vector<MountUnit> mounts;
    if (command.size() == 3) return mounts;
    // An unprivileged server cannot ask on a host without D-Bus, and must start all the same.
    const auto output = systemctl(command, timeout_ns).value_or("");
    std::map<std::string, std::string> unit;
    for (const auto& line : split(output + "\n", '\n')) {
        if (const size_t equals = line.find('='); equals != std::string::npos) {
            unit[line.substr(0, equals)] = line.substr(equals + 1);
            continue;
        }
        const bool active = unit["ActiveState"] == "active";
        if (unit["Id"].ends_with(".mount") &&
            (active || !unit["WantedBy"].empty() || !unit["RequiredBy"].empty()))
            mounts.push_back({unit["Id"], active});
        unit.clear();
    }
    return mounts;
}

bool is_unit_variable(std::string_view name) {
    static constexpr std::string_view kNames[] = {"CREDENTIALS_DIRECTORY",
                                                  "INVOCATION_ID",
                                                  "JOURNAL_STREAM",
                                                  "LISTEN_FDNAMES",
                                                  "LISTEN_FDS",
                                                  "LISTEN_PID",
                                                  "MAINPID",
                                                  "MEMORY_PRESSURE_WATCH",
                                                  "MEMORY_PRESSURE_WRITE",
                                                  "NOTIFY_SOCKET",
                                                  "SYSTEMD_EXEC_PID",
                                                  "WATCHDOG_PID",
                                                  "WATCHDOG_USEC"};
    return std::ranges::count(kNames, name) != 0;
}

}  // namespace drover::systemd
