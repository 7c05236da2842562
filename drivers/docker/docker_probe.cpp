// SPDX-License-Identifier: Apache-2.0
// Whether a daemon that answers can run tasks: it mounts their directories by path, so it must have the same
// files there. It does not when its socket was mounted into the agent's container and the data directory was
// not.
#include <sys/stat.h>
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "base/files.h"
#include "base/log.h"
#include "drivers/docker/container_spec.h"
#include "drivers/docker/docker_driver.h"

namespace drover::drivers {
namespace {

// Whether that process has `path`, or what there is of it by now, where we have it.
bool sees(int64_t pid, std::string path) {
    while (!path.empty() && !path_exists(path)) path.resize(path.rfind('/'));
    struct stat ours {
    }, theirs{};
    return pid > 0 && ::stat((path + "/").c_str(), &ours) == 0 &&
           ::stat(fmt::format("/proc/{}/root{}/", pid, path).c_str(), &theirs) == 0 &&
           ours.st_dev == theirs.st_dev && ours.st_ino == theirs.st_ino;
}

}  // namespace

Status DockerDriver::check_daemon() {
    std::string root;
    {
        std::lock_guard lock(mutex_);
        root = this->root();
    }
    if (sees(engine()->daemon_pid(), root)) return {};
    // A daemon in a place that we cannot look at shows it by a container with a file that nobody else has.
    DROVER_TRY(Core * core, this->core());
    const std::string file = core->root + "/trial-" + core->owner, name = "drover_trial_" + core->owner;
    DROVER_CHECK(write_file(file, ""));
    auto run = [&]() -> Status {
        DROVER_CHECK(core->engine->remove(name));  // of a plugin that was killed here
        DROVER_TRY(const std::string image, infra_image(*core, config()));
        const nlohmann::json mount{
            {"Type", "bind"}, {"Source", file}, {"Target", "/trial"}, {"ReadOnly", true}};
        DROVER_TRY(const std::string id,
                   core->engine->create(name, {{"Image", image},
                                               {"Labels", {{kOwnerLabel, core->owner}}},
                                               {"HostConfig",
                                                {{"NetworkMode", "none"},
                                                 {"CapDrop", {"ALL"}},
                                                 {"Mounts", nlohmann::json::array({mount})},
                                                 {"LogConfig", {{"Type", "none"}}}}}}));
        return core->engine->start(id);
    };
    Status ran = run();
    if (Status removed = core->engine->remove(name); !removed)
        log::warn(this->name(), "cannot clean up",
                  {{"container", name}, {"error", removed.error().message()}});
    ::unlink(file.c_str());
    if (!ran) return std::move(ran).error().context("the daemon cannot run tasks of this agent");
    return {};
}

}  // namespace drover::drivers
