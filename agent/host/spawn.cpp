// SPDX-License-Identifier: Apache-2.0
#include "agent/host/spawn.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/host/limits.h"
#include "base/launch.h"
#include "base/systemd.h"

namespace drover::agent {
namespace {

// Made anew, so that a process of an earlier launch that still lives keeps its own pipe.
Result<UniqueFd> make_fifo(const std::string& path) {
    if (::unlink(path.c_str()) != 0 && errno != ENOENT)
        return Error::from_errno(fmt::format("remove {}", path));
    if (::mkfifo(path.c_str(), 0600) != 0) return Error::from_errno(fmt::format("make the FIFO {}", path));
    UniqueFd fd(::open(path.c_str(), O_RDWR | O_CLOEXEC));
    if (!fd) return Error::from_errno(path);
    // The size is a wish: beyond the user's pipe limit the default stays.
    (void)::fcntl(fd.get(), F_SETPIPE_SZ, kPluginPipeBytes);
    return fd;
}

}  // namespace

Result<UniqueFd> open_fifo_for_reading(const std::string& path) {
    UniqueFd fd(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW));
    if (!fd) return Error::from_errno(path);
    struct stat info {};
    if (::fstat(fd.get(), &info) != 0 || !S_ISFIFO(info.st_mode)) {
        return make_error(Code::FailedPrecondition, "{} is not a FIFO", path);
    }
    return fd;
}

Result<Spawned> spawn_plugin(const SpawnSpec& spec, const std::function<Status(pid_t)>& before_exec) {
    Spawned out;
    DROVER_TRY(const UniqueFd stdout_fd, make_fifo(spec.stdout_fifo));
    DROVER_TRY(const UniqueFd stderr_fd, make_fifo(spec.stderr_fifo));
    DROVER_TRY(out.stdout_read, open_fifo_for_reading(spec.stdout_fifo));
    DROVER_TRY(out.stderr_read, open_fifo_for_reading(spec.stderr_fifo));
    std::vector<std::string> environment;
    for (const auto& [key, value] : spec.env) environment.push_back(key + "=" + value);
    Launch plugin{.argv = {spec.file}, .environment = &environment};
    plugin.argv.insert(plugin.argv.end(), spec.args.begin(), spec.args.end());
    plugin.descriptors = {-1, stdout_fd.get(), stderr_fd.get()};
    plugin.cgroup_files = spec.cgroup_files;
    plugin.join = Join::IfPossible;
    plugin.gate = before_exec;
    DROVER_TRY(Launched child, launch(plugin));
    if (child.not_joined) out.warnings.push_back(child.not_joined->message());
    out.pid = child.pid;
    out.pidfd = std::move(child.pidfd);
    return out;
}

std::map<std::string, std::string> scrubbed_environment(char** environment) {
    static constexpr std::string_view kDropped[] = {"PLUGIN_CLIENT_CERT",
                                                    "PLUGIN_MULTIPLEX_GRPC",
                                                    "PLUGIN_UNIX_SOCKET_DIR",
                                                    "PLUGIN_UNIX_SOCKET_GROUP",
                                                    "PLUGIN_MIN_PORT",
                                                    "PLUGIN_MAX_PORT",
                                                    "PLUGIN_PROTOCOL_VERSIONS",
                                                    "NOMAD_TOKEN",
                                                    "NOMAD_CLIENT_INTRO_TOKEN",
                                                    "DROVER_TOKEN",
                                                    "VAULT_TOKEN",
                                                    "CONSUL_HTTP_TOKEN"};
    std::map<std::string, std::string> out;
    for (char** entry = environment; entry && *entry; ++entry) {
        const std::string_view text = *entry;
        const auto equals = text.find('=');
        if (equals == std::string_view::npos || equals == 0) continue;
        const auto key = text.substr(0, equals);
        if (std::find(std::begin(kDropped), std::end(kDropped), key) != std::end(kDropped)) continue;
        if (systemd::is_unit_variable(key)) continue;
        out[std::string(key)] = text.substr(equals + 1);
    }
    return out;
}

}  // namespace drover::agent
