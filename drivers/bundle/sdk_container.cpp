// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/container_driver.h"
#include "drover/container.h"
#include "drover/serve.h"

namespace drover::sdk {
namespace {

class CommandDriver final : public drivers::oci::ContainerDriver {
 public:
    explicit CommandDriver(const ContainerPlugin& plugin) : plugin_(plugin) {}

    std::string name() const override { return plugin_.name; }
    std::string version() const override { return plugin_.version; }

    std::optional<HclSpec> config_schema() const override {
        auto spec = ContainerDriver::config_schema();
        spec->attributes.merge(HclSpec(plugin_.config_schema).attributes);
        return spec;
    }

    Status set_config(std::string_view msgpack, const std::optional<AgentConfig>& agent) override {
        DROVER_CHECK(ContainerDriver::set_config(msgpack, agent));
        return plugin_.set_config ? plugin_.set_config(msgpack) : Status();
    }

    Fingerprint fingerprint() override {
        Fingerprint containers = ContainerDriver::fingerprint();
        if (containers.health != Health::Healthy || !plugin_.fingerprint) return containers;
        Fingerprint own = plugin_.fingerprint();
        if (own.health == Health::Healthy) own.attributes.merge(containers.attributes);
        return own;
    }

    Result<StartedTask> start_task(const TaskConfig& task) override {
        if (!plugin_.mounts) return ContainerDriver::start_task(task);
        DROVER_TRY(const auto mounts, plugin_.mounts(task));
        TaskConfig extended = task;
        extended.mounts.insert(extended.mounts.end(), mounts.begin(), mounts.end());
        DROVER_TRY(auto started, ContainerDriver::start_task(extended));
        started.handle.config = task;
        return started;
    }

 private:
    HclSpec command_schema() const override { return plugin_.task_schema; }

    Result<std::vector<std::string>> command_line(const TaskConfig& task,
                                                  const std::vector<drivers::ViewEntry>& view,
                                                  drivers::oci::Bundle& bundle) override {
        DROVER_TRY(auto words, plugin_.command(task));
        if (words.empty()) return Error(Code::InvalidArgument, "the driver returned no command");
        DROVER_TRY(words[0], drivers::oci::find_in_container(words[0], task, view, bundle));
        return words;
    }

    const ContainerPlugin& plugin_;
};

}  // namespace

int serve_container_driver(int argc, char** argv, const ContainerPlugin& plugin) {
    return detail::run_main(
        [&] { return serve_driver(argc, argv, std::make_unique<CommandDriver>(plugin)); });
}

}  // namespace drover::sdk
