// SPDX-License-Identifier: Apache-2.0
#include "cli/cluster/setup_service.h"

#include <fcntl.h>
#include <netdb.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>

#include "base/files.h"
#include "base/host_port.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "cgroup/delegation.h"
#include "cli/cluster/setup_remote.h"

namespace drover::cli {
namespace {

constexpr const char* kServerUser = "drover";
constexpr const char* kUnitName = "drover.service";
constexpr const char* kLocalUnitDir = "/etc/systemd/system";
constexpr const char* kDropInDir = "/etc/systemd/system/drover.service.d";
constexpr Owner kNobody{65534, 65534};

std::filesystem::path own_executable() {
    std::error_code ignored;
    return std::filesystem::read_symlink("/proc/self/exe", ignored);
}

std::optional<std::string> find_system_program(std::string_view name) {
    return find_program(name, search_path() + ":" + kDefaultPath);
}

Status run_system_program(std::vector<std::string> argv) {
    const auto command = join(argv, " ");
    const auto program = find_system_program(argv[0]);
    if (!program) return make_error(Code::NotFound, "{} is not installed", argv[0]);
    argv[0] = *program;
    DROVER_TRY(const auto done, run_command(argv, {.timeout_ns = 10 * kMinute}).context(command));
    if (done.exit_code == 0) return {};
    return make_error(Code::FailedPrecondition, "`{}` failed: {}", command, trim(done.both()));
}

std::optional<Owner> find_server_user() {
    const passwd* user = ::getpwnam(kServerUser);
    if (!user) return std::nullopt;
    return Owner{user->pw_uid, user->pw_gid};
}

// Requires root.
Status check_readable_by(Owner user, const std::string& path, int flags = O_RDONLY) {
    ::setfsgid(user.gid);
    ::setfsuid(user.uid);
    const UniqueFd fd(::open(path.c_str(), flags | O_CLOEXEC));
    const bool denied = !fd && errno == EACCES;
    ::setfsuid(::geteuid());
    ::setfsgid(::getegid());
    if (!denied) return {};
    return make_error(Code::PermissionDenied,
                      "a server runs as the user {}, who cannot read {}: change its permissions or move it",
                      kServerUser, path);
}

Status check_can_listen(std::string_view name, const std::string& host, int64_t port, int type) {
    addrinfo hints{}, *found = nullptr;
    hints.ai_socktype = type;
    if (const int error = ::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found))
        return make_error(Code::InvalidArgument, "addresses.{} {:?}: {}", name, host, ::gai_strerror(error));
    const std::unique_ptr<addrinfo, void (*)(addrinfo*)> address(found, ::freeaddrinfo);
    const UniqueFd fd(::socket(address->ai_family, type | SOCK_CLOEXEC, 0));
    const int reuse = type == SOCK_STREAM;
    ::setsockopt(fd.get(), SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse);
    if (::bind(fd.get(), address->ai_addr, address->ai_addrlen) == 0) return {};
    const auto error = Error::from_errno("cannot listen on " + join_host_port(host, port));
    return make_error(Code::FailedPrecondition,
                      "{}; stop the program that uses it, or set bind_addr or ports.{}", error.message(),
                      name);
}

std::vector<std::string> missing_units() {
    std::vector<std::string> names{kUnitName, cgroup::kTasksUnit};
    std::erase_if(names, [](const auto& name) {
        return run_system_program({"systemctl", "cat", name}).has_value();
    });
    return names;
}

// Returns the installation's unit file, adapted to the place of this executable.
Result<std::string> relocated_unit(const std::string& name) {
    const auto program = own_executable();
    DROVER_TRY(const auto unit, read_file(program.parent_path().parent_path() / "share/drover" / name)
                                    .context("no systemd unit found; install drover's package or archive"));
    return replace_all(unit, "=/usr/bin/drover ",
                       fmt::format("=\"{}\" ", replace_all(program.string(), "%", "%%")));
}

}  // namespace

bool runs_under_systemd(const ConfigDirectory& directory) {
    return ::geteuid() == 0 && directory.path == kDefaultConfigDir && path_exists("/run/systemd/system");
}

bool AgentService::is_unprivileged() const {
    return ::geteuid() == 0 && !config_.client().enabled();
}

Status AgentService::check() const {
    const auto& addresses = config_.addresses();
    const auto& ports = config_.ports();
    DROVER_CHECK(check_can_listen("http", split(addresses.http(), ' ')[0], ports.http(), SOCK_STREAM));
    if (config_.server().enabled()) {
        DROVER_CHECK(check_can_listen("rpc", addresses.rpc(), ports.rpc(), SOCK_STREAM));
        for (const int type : {SOCK_STREAM, SOCK_DGRAM})
            DROVER_CHECK(check_can_listen("serf", addresses.serf(), ports.serf(), type));
    }
    if (const auto path = socket().options.unix_socket; path.size() >= sizeof(sockaddr_un::sun_path))
        return make_error(Code::InvalidArgument, "{} is too long for a socket: choose a shorter data_dir",
                          path);
    if (runs_under_systemd(directory_))
        for (const auto& name : missing_units()) DROVER_CHECK(relocated_unit(name));
    if (!is_unprivileged()) return {};
    const auto user = find_server_user();
    if (!user && !find_system_program("useradd"))
        return make_error(Code::FailedPrecondition,
                          "useradd is not installed: create the system user {} yourself", kServerUser);
    std::vector<std::string> needed{own_executable().string(), directory_.path};
    for (const auto& [file, layer] : directory_.files) needed.push_back(file);
    for (const auto& path : needed) DROVER_CHECK(check_readable_by(user.value_or(kNobody), path));
    // The user will own the data directory, so only its parents matter.
    return check_readable_by(user.value_or(kNobody), config_.data_dir(), O_PATH);
}

Result<Owner> AgentService::ensure_user() const {
    if (!is_unprivileged()) return Owner{::geteuid(), ::getegid()};
    if (!find_server_user())
        DROVER_CHECK(
            run_system_program({"useradd", "--system", "--user-group", "--no-create-home", "--home-dir",
                                config_.data_dir(), "--shell", "/usr/sbin/nologin", kServerUser}));
    if (const auto user = find_server_user()) return *user;
    return make_error(Code::NotFound, "useradd did not create the user {}", kServerUser);
}

Status AgentService::install() const {
    if (!runs_under_systemd(directory_)) return {};
    for (const auto& name : missing_units()) {
        DROVER_TRY(const auto unit, relocated_unit(name));
        DROVER_CHECK(write_file_durable(join_path(kLocalUnitDir, name), unit, 0644));
    }
    const auto drop_in = join_path(kDropInDir, "server.conf");
    if (is_unprivileged()) {
        DROVER_CHECK(make_dirs(kDropInDir, 0755));
        const auto text = fmt::format(
            "# A server without a client needs no privileges.\n[Service]\nUser={}\n", kServerUser);
        DROVER_CHECK(write_file_durable(drop_in, text, 0644));
    } else {
        DROVER_CHECK(remove_tree(drop_in));
    }
    return run_system_program({"systemctl", "daemon-reload"});
}

Status AgentService::start() const {
    const bool systemd = runs_under_systemd(directory_);
    if (systemd) DROVER_CHECK(run_system_program({"systemctl", "enable", kUnitName, cgroup::kTasksUnit}));
    if (const auto pid = listening_pid()) {
        // The PID is 0 if the agent is in another PID namespace.
        if (*pid > 0 && ::kill(*pid, SIGHUP) != 0) return Error::from_errno("reload the agent");
        return {};
    }
    if (systemd) return run_system_program({"systemctl", "start", kUnitName});
    const auto pid_file = lock_pid_file();
    if (!pid_file)
        return pid_file.error().code() == Code::AlreadyExists ? Status() : Status(pid_file.error());
    Launch how;
    how.gate = [&](pid_t pid) -> Status {
        if (::ftruncate(pid_file->get(), 0) != 0) return Error::from_errno("truncate agent.pid");
        return write_all(pid_file->get(), fmt::format("{}\n", pid));
    };
    DROVER_CHECK(launch_agent(std::move(how), pid_file->get()));
    return {};
}

Status AgentService::wait_until_healthy() const {
    const auto healthy = retry_while_unavailable([&]() -> Status {
        if (!runs_under_systemd(directory_) && !listening_pid() && lock_pid_file()) return exit_error();
        return socket().call("/v1/agent/health");
    });
    if (healthy || !is_transient(healthy.error())) return healthy;
    return make_error(
        Code::Unavailable,
        "the agent is not healthy yet, and keeps trying: {}\n{}\nRun `drover doctor` to find the cause.",
        healthy.error().message(), describe());
}

std::string AgentService::describe() const {
    if (runs_under_systemd(directory_))
        return "The agent runs as drover.service; see `journalctl -u drover` for its log.";
    return fmt::format(
        "The agent runs in the background and logs to {}. Repeat this command after a reboot.",
        config_.log_file().empty() ? join_path(config_.data_dir(), "agent.out") : config_.log_file());
}

Result<Launched> AgentService::launch_temporary(const std::string& extra_config, int lock_fd) const {
    Launch how;
    how.argv = {"-config", extra_config};
    how.death_signal = SIGKILL;
    return launch_agent(std::move(how), lock_fd);
}

Result<Launched> AgentService::launch_agent(Launch how, int lock_fd) const {
    DROVER_TRY(const auto user, ensure_user());
    DROVER_TRY(const auto output, open_data_file("agent.out", O_WRONLY | O_TRUNC));
    // As under systemd, the agent and its tasks must not inherit the secrets of the user's shell.
    const std::vector<std::string> environment{"PATH=" + search_path()};
    how.argv.insert(how.argv.begin(), {own_executable().string(), "agent", "-config", directory_.path});
    how.environment = &environment;
    how.descriptors = {-1, output.get(), output.get(), lock_fd};
    how.work_dir = "/";
    if (is_unprivileged()) how.user = LaunchUser{user.uid, user.gid, {user.gid}};
    return launch(how).context("start the agent");
}

Error AgentService::exit_error() const {
    constexpr size_t kShownBytesMax = 2000;
    const auto data = Directory::open(config_.data_dir() + "/");
    auto output = data ? data->read("agent.out", daemon::kCredentialBytesMax).value_or("") : "";
    if (output.size() > kShownBytesMax) output.erase(0, output.size() - kShownBytesMax);
    return make_error(Code::FailedPrecondition,
                      "the agent exited; correct the error and repeat this command:\n{}", trim(output));
}

daemon::AgentEndpoint AgentService::socket() const {
    daemon::AgentEndpoint endpoint;
    endpoint.origin = "http://localhost";
    endpoint.options.unix_socket = join_path(config_.data_dir(), "agent.sock");
    return endpoint;
}

std::optional<pid_t> AgentService::listening_pid() const {
    const auto endpoint = socket();
    const auto connection = http::Client(endpoint.options).dial(endpoint.origin);
    ucred peer{};
    socklen_t size = sizeof peer;
    if (!connection || ::getsockopt(connection->fd(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0)
        return std::nullopt;
    return peer.pid;
}

Result<UniqueFd> AgentService::lock_pid_file() const {
    DROVER_TRY(auto file, open_data_file("agent.pid", O_WRONLY));
    if (::flock(file.get(), LOCK_EX | LOCK_NB) == 0) return file;
    return errno == EWOULDBLOCK ? Error(Code::AlreadyExists, "the agent is running")
                                : Error::from_errno("lock agent.pid");
}

// Follows no links, because the directory may belong to the unprivileged user.
Result<UniqueFd> AgentService::open_data_file(std::string_view name, int flags) const {
    DROVER_TRY(const auto data, Directory::open(config_.data_dir() + "/"));
    return data.exists(name) ? data.open_file(name, flags) : data.create(name, {});
}

}  // namespace drover::cli
