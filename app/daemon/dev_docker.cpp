// SPDX-License-Identifier: Apache-2.0
#include "daemon/dev_docker.h"

#include <fcntl.h>
#include <fmt/format.h>

#include <filesystem>

#include "agent/common/client_config.h"
#include "base/fd.h"
#include "base/sys/unix_socket.h"
#include "model/image_tasks.h"

namespace drover::daemon {
namespace {

std::string docker_endpoint(const agentconfig::AgentConfig& config) {
    for (const auto& plugin : config.plugin())
        if (const auto& fields = plugin.config().fields();
            plugin.name().ends_with(model::kDockerDriver) && fields.contains("endpoint"))
            return fields.at("endpoint").string_value();
    return "unix:///var/run/docker.sock";
}

// A daemon that is busy or denies access still exists, and the docker plugin reports that problem.
bool nobody_listens(const std::filesystem::path& socket) {
    const UniqueFd directory(::open(socket.parent_path().c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (directory.get() < 0) return errno == ENOENT;
    const UniqueFd connection(sys::connect_at(directory.get(), socket.filename().c_str(), SOCK_NONBLOCK));
    return connection.get() < 0 && (errno == ENOENT || errno == ECONNREFUSED);
}

}  // namespace

std::string use_oci_without_daemon(agentconfig::AgentConfig& config) {
    constexpr std::string_view kScheme = "unix://";
    const auto endpoint = docker_endpoint(config);
    if (config.client().has_docker_driver() || !endpoint.starts_with(kScheme) ||
        !nobody_listens(endpoint.substr(kScheme.size())))
        return "";
    if (std::ranges::count(agent::denied_drivers(config.client()), model::kOciDriver) > 0) return "";
    config.mutable_client()->set_docker_driver(model::kOciDriver);
    return fmt::format("No Docker daemon at {}: the oci plugin runs tasks with driver = \"docker\"",
                       endpoint);
}

}  // namespace drover::daemon
