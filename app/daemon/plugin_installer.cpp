// SPDX-License-Identifier: Apache-2.0
#include "daemon/plugin_installer.h"

#include <fcntl.h>
#include <poll.h>

#include <filesystem>

#include "base/clock.h"
#include "base/files.h"
#include "base/json.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/sys/unix_socket.h"
#include "daemon/agent_config.h"
#include "jobspec/agent_config.h"

namespace drover::daemon {
namespace {

constexpr const char* kInstallSocket = "install.sock";
constexpr const char* kApiSocket = "agent.sock";
constexpr size_t kInstallMessageBytesMax = 1 << 20;
constexpr int kInstallBacklog = 16;
constexpr timeval kInstallRequestTimeout{10, 0};
constexpr timeval kInstallResponseTimeout{15 * 60, 0};  // longer than all of the agent's steps together
constexpr int64_t kAgentStartWaitNs = 10 * kSecond;
constexpr std::chrono::milliseconds kInstallRetryPause(100);

// Sends the connection's only message in this direction, with the descriptor `attached` unless it is -1.
Status send_install_message(int socket, std::string text, int attached = -1) {
    iovec data{text.data(), text.size()};
    alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
    msghdr message{};
    message.msg_iov = &data;
    message.msg_iovlen = 1;
    if (attached >= 0) {
        message.msg_control = control;
        message.msg_controllen = sizeof control;
        cmsghdr* header = CMSG_FIRSTHDR(&message);
        header->cmsg_level = SOL_SOCKET;
        header->cmsg_type = SCM_RIGHTS;
        header->cmsg_len = CMSG_LEN(sizeof(int));
        std::memcpy(CMSG_DATA(header), &attached, sizeof attached);
    }
    const ssize_t sent = ::sendmsg(socket, &message, MSG_NOSIGNAL);
    if (sent < 0) return Error::from_errno("send");
    DROVER_CHECK(write_all(socket, std::string_view(text).substr(static_cast<size_t>(sent))));
    ::shutdown(socket, SHUT_WR);
    return {};
}

Result<nlohmann::json> receive_install_message(int socket, timeval timeout, UniqueFd& attached) {
    ::setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    for (std::string text; text.size() <= kInstallMessageBytesMax;) {
        char buffer[4096];
        iovec data{buffer, sizeof buffer};
        alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
        msghdr message{};
        message.msg_iov = &data;
        message.msg_iovlen = 1;
        message.msg_control = control;
        message.msg_controllen = CMSG_LEN(sizeof(int));  // one descriptor; the kernel closes any others
        const ssize_t got = ::recvmsg(socket, &message, MSG_CMSG_CLOEXEC);
        if (got < 0 && errno == EINTR) continue;
        if (got < 0) return Error::from_errno("receive");
        if (const cmsghdr* header = CMSG_FIRSTHDR(&message); header && header->cmsg_type == SCM_RIGHTS) {
            int fd = -1;
            std::memcpy(&fd, CMSG_DATA(header), sizeof fd);
            attached.reset(fd);
        }
        text.append(buffer, static_cast<size_t>(got));
        if (got > 0) continue;
        auto parsed = try_parse_json(text);
        if (!parsed.is_object()) return Error(Code::Aborted, "the connection was closed");
        return parsed;
    }
    return Error(Code::ResourceExhausted, "the message is too long");
}

// Returns NotFound if nothing listens.
Result<UniqueFd> connect_in(const std::string& data_dir, const char* name) {
    const UniqueFd directory(::open(data_dir.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    UniqueFd socket(directory ? sys::connect_at(directory.get(), name) : -1);
    if (socket) return socket;
    const int number = errno == ECONNREFUSED ? ENOENT : errno;
    return Error::from_errno("connect to " + join_path(data_dir, name), number);
}

Result<nlohmann::json> call_installer(const std::string& data_dir, const nlohmann::json& request,
                                      int lock_fd) {
    DROVER_TRY(const auto socket, connect_in(data_dir, kInstallSocket));
    DROVER_CHECK(send_install_message(socket.get(), dump_json(request), lock_fd));
    UniqueFd unused;
    DROVER_TRY(auto response, receive_install_message(socket.get(), kInstallResponseTimeout, unused)
                                  .context("the agent did not respond"));
    if (const auto error = text_at(response, "error"); !error.empty())
        return Error(Code::FailedPrecondition, error);
    return response;
}

// A socket's name proves nothing, because any user or container can choose it.
bool is_own_agent(const std::string& data_dir) {
    const UniqueFd directory(::open(data_dir.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    struct stat info {};
    if (!directory || ::fstat(directory.get(), &info) != 0 || info.st_uid != ::geteuid()) return false;
    const UniqueFd socket(sys::connect_at(directory.get(), kInstallSocket, SOCK_NONBLOCK));
    ucred peer{};
    socklen_t size = sizeof peer;
    if (!socket || ::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) return false;
    std::error_code ignored;
    return peer.uid == ::geteuid() && std::filesystem::equivalent(fmt::format("/proc/{}/ns/mnt", peer.pid),
                                                                  "/proc/self/ns/mnt", ignored);
}

}  // namespace

Result<agentconfig::AgentConfig> read_plugin_config(const std::vector<std::string>& paths, bool dev,
                                                    std::vector<std::string>& files) {
    auto config = dev ? jobspec::dev_agent_config() : jobspec::default_agent_config();
    for (const auto& path : paths) {
        agentconfig::AgentConfig layer;
        DROVER_CHECK(jobspec::load_agent_config(path, layer, files));
        jobspec::merge_agent_config(config, layer);
    }
    jobspec::complete_plugin_blocks(config);
    return config;
}

std::string plugin_dir_of(const agentconfig::AgentConfig& config, const std::string& data_dir) {
    return config.plugin_dir().empty() ? data_dir + "/plugins" : config.plugin_dir();
}

Result<std::unique_ptr<PluginInstaller>> PluginInstaller::start(Options options, agent::PluginHost& host) {
    const UniqueFd directory(::open(options.data_dir.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    UniqueFd listener(directory ? sys::listen_at(directory.get(), kInstallSocket, kInstallBacklog) : -1);
    if (!listener) return Error::from_errno("listen on " + join_path(options.data_dir, kInstallSocket));
    std::unique_ptr<PluginInstaller> installer(new PluginInstaller(std::move(options), host));
    installer->listener_ = std::move(listener);
    installer->thread_ = std::thread([self = installer.get()] { self->serve(); });
    return installer;
}

PluginInstaller::~PluginInstaller() {
    stopping_ = true;
    ::unlink(join_path(options_.data_dir, kInstallSocket).c_str());
    ::shutdown(listener_.get(), SHUT_RDWR);  // wakes poll()
    thread_.join();
}

void PluginInstaller::serve() {
    while (!stopping_) {
        pollfd ready{listener_.get(), POLLIN, 0};
        ::poll(&ready, 1, -1);
        if (stopping_) break;
        const UniqueFd connection(::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC));
        if (!connection) std::this_thread::sleep_for(kInstallRetryPause);  // out of descriptors, for example
        if (!connection || !sys::peer_allowed(connection.get())) continue;
        auto response = handle(connection.get());
        if (!response) response = dump_json({{"error", response.error().message()}});
        static_cast<void>(send_install_message(connection.get(), *response));  // the command may be gone
    }
}

Result<std::string> PluginInstaller::handle(int connection) {
    UniqueFd lock;
    DROVER_TRY(const auto request, receive_install_message(connection, kInstallRequestTimeout, lock));
    if (!lock) return dump_json({{"plugin_dir", options_.plugin_dir()}});
    const agent::PluginDirectory directory(options_.plugin_dir(), std::move(lock));
    if (directory.path() != text_at(request, "plugin_dir"))
        return Error(Code::Aborted, "the agent's plugin_dir has changed; repeat the command");
    std::vector<std::string> files;
    DROVER_TRY(const auto config, read_plugin_config(options_.config_paths, options_.dev, files));
    const agent::InstallRequest wanted{text_at(request, "file_name"), text_at(request, "sha256"),
                                       text_at(request, "source")};
    const auto done = host_.install(directory, wanted, plugin_blocks(config, files), stopping_);
    if (!done) {
        // Also logged, because the command may be gone.
        log::warn("agent", "plugin not installed",
                  {{"source", wanted.source}, {"error", done.error().message()}});
        return done.error();
    }
    const auto& pin = done->pin;
    log::info("agent", "plugin installed",
              {{"file", pin.file}, {"version", pin.version}, {"sha256", pin.sha256}, {"source", pin.source}});
    return dump_json({{"file", pin.file},
                      {"name", pin.name},
                      {"type", pin.type},
                      {"version", pin.version},
                      {"replaced", done->replaced},
                      {"replaced_version", done->replaced_version},
                      {"block_label", done->block_label},
                      {"recovered_tasks", done->recovered_tasks},
                      {"problem", done->problem}});
}

std::vector<std::string> find_local_agents() {
    const auto suffix = fmt::format("/{}", kApiSocket);
    std::vector<std::string> found;
    for (const auto& line : split(read_file("/proc/net/unix").value_or(""), '\n')) {
        const size_t path = line.find(" /");  // the last column
        if (path == line.npos || !line.ends_with(suffix)) continue;
        auto data_dir = std::filesystem::path(line.substr(path + 1)).parent_path().string();
        if (std::ranges::count(found, data_dir) == 0 && is_own_agent(data_dir))
            found.push_back(std::move(data_dir));
    }
    return found;
}

Result<std::string> query_plugin_dir(const std::string& data_dir) {
    for (const int64_t deadline = mono_now() + kAgentStartWaitNs; mono_now() < deadline;) {
        const auto response = call_installer(data_dir, nlohmann::json::object(), -1);
        if (response) return text_at(*response, "plugin_dir");
        // An agent opens its API socket first.
        if (response.error().code() != Code::NotFound || !connect_in(data_dir, kApiSocket))
            return response.error();
        std::this_thread::sleep_for(kInstallRetryPause);
    }
    return make_error(Code::FailedPrecondition,
                      "the agent that uses {} does not accept plugins: it is not a client, is still "
                      "starting, or is older than this command and needs a restart",
                      data_dir);
}

Result<agent::InstallOutcome> install_through_agent(const std::string& data_dir,
                                                    const agent::PluginDirectory& directory,
                                                    const agent::InstallRequest& request) {
    const nlohmann::json message{{"plugin_dir", directory.path()},
                                 {"file_name", request.file_name},
                                 {"sha256", request.sha256},
                                 {"source", request.source}};
    auto called = call_installer(data_dir, message, directory.lock_fd());
    if (!called && called.error().code() == Code::Aborted)
        return Error(Code::Aborted, called.error().message() + "\nStart the agent, and repeat the command");
    DROVER_TRY(const auto response, std::move(called));
    agent::InstallOutcome outcome;
    outcome.pin = {text_at(response, "file"),    request.sha256,
                   text_at(response, "name"),    text_at(response, "type"),
                   text_at(response, "version"), request.source};
    outcome.replaced = bool_at(response, "replaced");
    outcome.replaced_version = text_at(response, "replaced_version");
    outcome.block_label = text_at(response, "block_label");
    outcome.recovered_tasks = static_cast<size_t>(int_at(response, "recovered_tasks"));
    outcome.problem = text_at(response, "problem");
    return outcome;
}

}  // namespace drover::daemon
