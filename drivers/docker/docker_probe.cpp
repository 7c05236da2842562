// SPDX-License-Identifier: Apache-2.0
// Checks that dockerd sees the agent's directories, which it mounts by path. It does not if the agent runs in
// a container that has the Docker socket mounted but not the data directory.
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <nlohmann/json.hpp>

#include "base/files.h"
#include "base/log.h"
#include "drivers/container/container_spec.h"
#include "drivers/docker/docker_driver.h"

namespace drover::drivers {
namespace {

// Returns true if this process and process `pid` see the same directory at `path`. If `path` does not exist,
// its nearest existing parent is compared instead.
bool shares_directory(int64_t pid, std::string path) {
    while (!path.empty() && !path_exists(path)) path.resize(path.rfind('/'));
    struct stat ours {
    }, theirs{};
    return pid > 0 && ::stat((path + "/").c_str(), &ours) == 0 &&
           ::stat(fmt::format("/proc/{}/root{}/", pid, path).c_str(), &theirs) == 0 &&
           ours.st_dev == theirs.st_dev && ours.st_ino == theirs.st_ino;
}

}  // namespace

Status DockerDriver::check_daemon() {
    // `drover doctor` has no data directory to check, and must leave no image behind.
    if (std::getenv("DROVER_DOCTOR")) return {};
    std::string root;
    {
        std::lock_guard lock(mutex_);
        root = this->root();
    }
    if (shares_directory(engine()->daemon_pid(), root)) return {};
    // Otherwise, test the daemon by starting a container that mounts a uniquely named file.
    DROVER_TRY(Core * core, this->core());
    const std::string file = core->root + "/trial-" + core->owner, name = "drover_trial_" + core->owner;
    DROVER_CHECK(write_file(file, ""));
    auto run = [&]() -> Status {
        // Remove the test container, in case the plugin was killed during an earlier check.
        DROVER_CHECK(core->engine->remove(name));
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
