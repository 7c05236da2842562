// SPDX-License-Identifier: Apache-2.0
// @NAME@: a device plugin for the device nodes that its config lists. Jobs request "@NAME@/node", and a task
// finds the paths of its devices in NODE_PATHS. Start with fingerprint() and reserve().
#include <sys/stat.h>

#include <mutex>

#include "drover/config.h"
#include "drover/device.h"
#include "drover/serve.h"

namespace sdk = drover::sdk;
using drover::Code, drover::Result, drover::Status, drover::make_error;

// The agent's block: plugin "drover-device-@NAME@" { config { } }
struct Config {
    std::vector<std::string> paths;  // "/dev/ttyUSB0"; a path is its device's id
};
const auto config_schema = sdk::Schema<Config>().optional("paths", &Config::paths);

class Plugin final : public sdk::DevicePlugin {
 public:
    std::string name() const override { return "@NAME@"; }
    std::string version() const override { return "0.1.0"; }
    std::optional<sdk::HclSpec> config_schema() const override { return ::config_schema.spec(); }

    Status set_config(std::string_view msgpack) override {
        DROVER_TRY(Config config, ::config_schema.decode(msgpack));
        std::lock_guard lock(mutex_);
        paths_ = std::move(config.paths);
        return {};
    }

    Result<std::vector<sdk::DeviceGroup>> fingerprint() override {
        sdk::DeviceGroup group{.vendor = "@NAME@", .type = "node", .name = "node"};
        group.device_class = sdk::DeviceClass::Other;  // or Accelerator
        for (const std::string& path : paths()) {
            const bool there = exists(path);
            group.devices.push_back(
                {.id = path, .healthy = there, .health_description = there ? "" : path + " does not exist"});
        }
        if (group.devices.empty()) return std::vector<sdk::DeviceGroup>{};
        return std::vector{std::move(group)};
    }

    // Must have no side effects, because it can be repeated after a crash.
    Result<sdk::DeviceReservation> reserve(const std::vector<std::string>& ids) override {
        sdk::DeviceReservation out;
        std::string& list = out.env["NODE_PATHS"];
        for (const std::string& id : ids) {
            bool known = false;
            for (const std::string& path : paths()) known = known || path == id;
            if (!known) return make_error(Code::NotFound, "there is no device \"{}\"", id);
            out.devices.push_back({.task_path = id, .host_path = id, .cgroup_permissions = "rw"});
            list += (list.empty() ? "" : ":") + id;
        }
        return out;
    }

    Result<std::vector<sdk::DeviceGroupStats>> stats() override {
        sdk::DeviceGroupStats group{.vendor = "@NAME@", .type = "node", .name = "node"};
        for (const std::string& path : paths())
            group.instances[path].summary = {.value = exists(path), .description = "Usable"};
        return std::vector{std::move(group)};
    }

 private:
    static bool exists(const std::string& path) {
        struct stat info {};
        return ::stat(path.c_str(), &info) == 0 && (S_ISCHR(info.st_mode) || S_ISBLK(info.st_mode));
    }
    std::vector<std::string> paths() {
        std::lock_guard lock(mutex_);
        return paths_;
    }

    std::mutex mutex_;
    std::vector<std::string> paths_;
};

int main(int argc, char** argv) {
    return sdk::serve<Plugin>(argc, argv);
}
