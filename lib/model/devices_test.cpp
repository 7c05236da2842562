// SPDX-License-Identifier: Apache-2.0
#include "model/devices.h"

#include <gtest/gtest.h>

#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

TEST(DeviceUses, ABrokenPartMakesOnlyItsParentUnhealthy) {
    Node node;
    const auto add = [&](const char* model, const char* id, const char* parent) {
        auto& group = *node.mutable_node_resources()->add_devices();
        group.set_name(model);
        group.set_plugin("ring");
        group.set_device_class("accelerator");
        auto& device = *group.add_instances();
        device.set_id(id);
        device.set_parent(parent);
        device.set_healthy(std::string_view(id) != "a0");
    };
    add("chip", "a", "");
    add("chip", "b", "");
    add("core", "a0", "a");
    add("core", "a1", "a");
    std::string unhealthy;
    for (const auto& use : device_uses(node, {}))
        if (!use.device().healthy())
            unhealthy += use.device().id() + ": " + use.device().health_description() + "\n";
    EXPECT_EQ(unhealthy, "a: its part a0 is unhealthy\na0: \n");
}

}  // namespace
}  // namespace drover::model
