// SPDX-License-Identifier: Apache-2.0
#include "agent/host/device_inventory.h"

#include <gtest/gtest.h>

#include <random>

#include "base/files.h"

namespace drover::agent {
namespace {

class ExpectedDevices : public ::testing::Test {
 protected:
    void SetUp() override {
        ASSERT_NE(::mkdtemp(dir_.data()), nullptr);
        restart();
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    void restart() { inventory_ = std::make_unique<DeviceInventory>(dir_ + "/file"); }

    // Returns a letter for each device: h for healthy, d for draining, and f for failed.
    std::map<std::string, char> report(const std::vector<sdk::Device>& devices) {
        DeviceInventory::Groups found;
        if (!devices.empty()) found.push_back({"acme", "gpu", "x", devices, {}, {}});
        std::map<std::string, char> states;
        for (const auto& group : inventory_->complete(found, config_))
            for (const auto& one : group.devices)
                states[one.id] = one.healthy ? 'h' : one.draining ? 'd' : 'f';
        return states;
    }

    std::string dir_ = "/tmp/drover-inventory-XXXXXX", config_ = "0";
    std::unique_ptr<DeviceInventory> inventory_;
};

TEST_F(ExpectedDevices, AnotherAcceleratorInTheSlotReplacesAMissingOne) {
    const auto ids_after = [&](const std::string& model, const std::vector<std::string>& ids) {
        sdk::DeviceGroup group{"acme", "gpu", model, {}, {}, {}};
        group.device_class = sdk::DeviceClass::Accelerator;
        for (const auto& id : ids) group.devices.push_back({id, true, "", "0000:03:00.0"});
        std::string listed;
        for (const auto& one : inventory_->complete({group}, config_))
            for (const auto& device : one.devices) listed += device.id;
        return listed;
    };
    EXPECT_EQ(ids_after("unknown", {"p"}), "p");
    EXPECT_EQ(ids_after("x", {"a"}), "a");
    EXPECT_EQ(ids_after("x", {"b", "c"}), "bc");
    EXPECT_EQ(ids_after("x", {"b"}), "bc") << "one of a board's two chips is missing";
}

TEST_F(ExpectedDevices, ForgettingAParentForgetsItsMissingParts) {
    DeviceInventory::Groups found = {{"acme", "npu", "chip", {{"0", true, "", ""}}, {}, {}},
                                     {"acme", "npu", "core", {{"0a", true, "", ""}}, {}, {}}};
    found[1].devices[0].parent = "0";
    inventory_->complete(found, config_);
    auto missing = inventory_->complete({}, config_);
    ASSERT_TRUE(inventory_->forget("0", missing));
    EXPECT_TRUE(missing.empty());
    EXPECT_TRUE(inventory_->complete({}, config_).empty());
}

TEST_F(ExpectedDevices, AreUnhealthyUntilTheyReturnOrAreForgotten) {
    std::map<std::string, char> expected;
    for (uint32_t seed = 0; seed < 100; ++seed) {
        std::mt19937 random(seed);
        const auto forgotten = std::to_string(random() % 8);
        const bool is_missing = expected.contains(forgotten) && expected[forgotten] != 'h';
        DeviceInventory::Groups none;
        ASSERT_EQ(inventory_->forget(forgotten, none), is_missing) << seed;
        if (is_missing) expected.erase(forgotten);
        const bool restarts = random() % 4 == 0;
        if (restarts) restart();
        for (auto& [id, state] : expected) state = restarts || state == 'd' ? 'd' : 'f';
        if (random() % 10 == 0) {
            config_ += "0";
            expected.clear();
        }
        std::vector<sdk::Device> found;
        for (const char* id : {"0", "1", "2", "3"}) {
            if (random() % 2 == 0) continue;
            found.push_back({id, true, "", ""});
            expected[id] = 'h';
        }
        ASSERT_EQ(report(found), expected) << seed;
    }
}

TEST_F(ExpectedDevices, LeaveOutRepartitionedGpusAndPlaceholders) {
    report({{"whole", true, "", "0000:01:00.0"}, {"index-1", false, "lost", ""}});
    EXPECT_EQ(report({{"part", true, "", "0000:01:00.0"}}).size(), 1u);
}

TEST_F(ExpectedDevices, TakeTheStateOfAPlaceholder) {
    report({{"known", true, "", "0000:01:00.0"}});
    for (const bool draining : {true, false}) {
        const sdk::Device placeholder{"index-0", false, "timeout", "", {}, {}, draining};
        const auto groups =
            inventory_->complete({{"acme", "gpu", "unknown", {placeholder}, {}, {}}}, config_);
        ASSERT_EQ(groups.size(), 1u);
        sdk::Device missing{"known", false, "timeout", "0000:01:00.0", {}, {}, draining};
        missing.state = sdk::DeviceState::Absent;
        EXPECT_EQ(groups[0].devices, std::vector{missing});
    }
}

TEST_F(ExpectedDevices, StartAfreshIfTheirFileIsDamaged) {
    report({{"old", true, "", ""}});
    const auto bytes = read_file(dir_ + "/file").value();
    for (size_t size = 0; size < bytes.size(); ++size) {
        ASSERT_TRUE(write_file(dir_ + "/file", bytes.substr(0, size)));
        restart();
        EXPECT_TRUE(report({}).empty()) << size;
    }
}

}  // namespace
}  // namespace drover::agent
