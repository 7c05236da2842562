// SPDX-License-Identifier: Apache-2.0
// java: a JVM in a container of its own, isolated as exec's tasks (drivers/bundle/container_driver.h).
#pragma once
#include "drivers/bundle/container_driver.h"
#include "drivers/java/java_command.h"

namespace drover::drivers {

class JavaDriver : public oci::ContainerDriver {
 public:
    std::string name() const override { return "java"; }

 protected:
    sdk::HclSpec command_schema() const override { return java_task_schema().spec(); }
    Result<std::vector<std::string>> command_line(const sdk::TaskConfig& task,
                                                  const std::vector<ViewEntry>& view,
                                                  oci::Bundle& bundle) override;
    Result<std::vector<std::string>> trial_command(const std::vector<ViewEntry>& view) const override;
    Result<std::map<std::string, sdk::Attribute>> read_trial(const std::string& output) const override;
};

}  // namespace drover::drivers
