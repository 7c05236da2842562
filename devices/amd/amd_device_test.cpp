// SPDX-License-Identifier: Apache-2.0
#include "devices/amd/amd_device.h"

#include "devices/testing.h"

namespace drover::devices {
namespace {

class Amd : public FakeRoot {
 protected:
    void add_card(int number, int bus) {
        put(fmt::format("/sys/class/kfd/kfd/topology/nodes/{}/properties", number),
            fmt::format(
                "simd_count 1216\ndrm_render_minor {}\nlocation_id {}\ndomain 0\nhive_id 171\nunique_id {}\n"
                "gfx_target_version 90402\n",
                127 + number, bus << 8, number));
        const auto dir = fmt::format("/sys/class/drm/renderD{}/device/", 127 + number);
        put(dir + "mem_info_vram_total", "206141652992\n");
        put(dir + "mem_info_vram_used", "1048576\n");
        put(fmt::format("/dev/dri/renderD{}", 127 + number), "");
    }
    AmdDevice device_{root_};
};

TEST_F(Amd, ReportsGpusAndSkipsOtherTopologyNodes) {
    EXPECT_EQ(device_.fingerprint().error().code(), Code::NotFound);
    put("/sys/class/kfd/kfd/topology/nodes/0/properties", "cpu_cores_count 64\nsimd_count 0\n");
    put("/sys/class/kfd/kfd/topology/nodes/7/properties", "simd_count 4\ndrm_render_minor \xff\n\n");
    add_card(1, 0x1b);
    add_card(2, 0x3d);
    const auto groups = device_.fingerprint();
    ASSERT_EQ(groups->size(), 1u);
    EXPECT_EQ(groups->front().name, "gfx942");
    EXPECT_EQ(groups->front().sharing.memory_mb, 196592);
    EXPECT_EQ(groups->front().devices.at(1),
              (sdk::Device{"GPU-0000000000000002", true, "", "0000:3d:00.0", "xgmi-ab"}));
    const auto reserved = device_.reserve({"GPU-0000000000000002"});
    EXPECT_EQ(reserved->env.at("ROCR_VISIBLE_DEVICES"), "GPU-0000000000000002");
    EXPECT_EQ(reserved->devices.at(1).task_path, "/dev/dri/renderD129");
    EXPECT_EQ(device_.stats()->front().instances.at("GPU-0000000000000001").summary.denominator, 196592);

    put("/sys/class/drm/renderD128/device/ras/umc_err_count", "ue: 3\nce: 0\n");
    ASSERT_TRUE(remove_tree(root_ + "/sys/class/kfd/kfd/topology/nodes/2"));
    const auto later = device_.fingerprint();
    EXPECT_FALSE(later->front().devices.at(0).healthy);
    EXPECT_EQ(later->front().devices.size(), 1u);
    EXPECT_EQ(device_.reserve({"GPU-0000000000000001"}).error().code(), Code::FailedPrecondition);
}

TEST_F(Amd, FallsBackToJunctionTemperatureAndCurrentPower) {
    add_card(1, 1);
    const auto value = [this](const char* name) {
        const auto groups = device_.stats().value();
        return std::get<int64_t>(
            groups.at(0).instances.at("GPU-0000000000000001").stats.values.at(name).value);
    };
    const std::string sensors = "/sys/class/drm/renderD128/device/hwmon/hwmon3/";
    put(sensors + "temp2_input", "52000\n");
    put(sensors + "power1_input", "140000000\n");
    EXPECT_EQ(value("Temperature"), 52);
    EXPECT_EQ(value("Power usage"), 140);
    put(sensors + "temp1_input", "41000\n");
    put(sensors + "power1_average", "120000000\n");
    EXPECT_EQ(value("Temperature"), 41);
    EXPECT_EQ(value("Power usage"), 120);
}

TEST_F(Amd, EachPartitionIsADevice) {
    add_card(1, 0x1b);
    ASSERT_EQ(device_.fingerprint()->front().devices.size(), 1u);
    for (int i = 0; i < 4; ++i) {
        put(fmt::format("/sys/class/kfd/kfd/topology/nodes/{}/properties", 1 + i),
            fmt::format("simd_count 304\nsimd_per_cu 4\ndrm_render_minor {}\nlocation_id {}\nunique_id "
                        "1\ngfx_target_version 90402\n",
                        128 + i, 0x1b00 + i));
        put(fmt::format("/dev/dri/renderD{}", 128 + i), "");
    }
    const auto groups = device_.fingerprint().value();
    ASSERT_EQ(groups.size(), 1u);
    EXPECT_EQ(groups[0].name, "gfx942 76CU");
    EXPECT_EQ(groups[0].sharing.memory_mb, 196592 / 4);
    ASSERT_EQ(groups[0].devices.size(), 4u);
    const std::string id = "GPU-0000000000000001-p2";
    sdk::Device partition{id, true, "", "0000:1b:00.0"};
    partition.parent = "GPU-0000000000000001";
    EXPECT_EQ(groups[0].devices[2], partition);
    const auto reserved = device_.reserve({id}).value();
    EXPECT_EQ(reserved.devices.at(1).task_path, "/dev/dri/renderD130");
    EXPECT_TRUE(reserved.env.empty());
    put("/sys/class/drm/renderD128/device/ras/umc_err_count", "ue: 3\n");
    EXPECT_FALSE(device_.reserve({id}));
}

TEST_F(Amd, MarksADisplayGpu) {
    add_card(1, 1);
    EXPECT_FALSE(device_.fingerprint()->at(0).attributes.contains("kind"));
    put("/sys/class/kfd/kfd/topology/nodes/1/properties",
        "simd_count 4\ndrm_render_minor 128\ngfx_target_version 100306\n");
    EXPECT_EQ(device_.fingerprint()->at(0).attributes.at("kind").text(), "integrated");
}

TEST_F(Amd, CardsOfDifferentSizesAreDifferentGroups) {
    add_card(1, 1);
    add_card(2, 2);
    put("/sys/class/drm/renderD128/device/mem_info_vram_total", "8589934592\n");
    EXPECT_EQ(device_.fingerprint()->at(1).name, "gfx942 8GB");
}

TEST_F(Amd, ReadsNameAndEccErrorsFromAmdSmi) {
    link("/opt/rocm/lib/libamd_smi.so",
         fmt::format("{}/lib/drover/fake-amd-smi/libamd_smi.so", ::getenv("DROVER_BUILD_DIR")));
    add_card(1, 5);
    const auto groups = device_.fingerprint();
    EXPECT_EQ(groups->front().name, "AMD Instinct MI300X");
    EXPECT_FALSE(groups->front().devices.at(0).healthy);
}

}  // namespace
}  // namespace drover::devices
