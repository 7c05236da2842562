// SPDX-License-Identifier: Apache-2.0
#include "devices/pci/pci_device.h"

#include "devices/testing.h"

namespace drover::devices {
namespace {

class Pci : public FakeRoot {
 protected:
    void add_card(const std::string& address, const std::string& vendor, const std::string& driver,
                  int group) {
        const auto dir = "/sys/bus/pci/devices/" + address;
        put(dir + "/vendor", vendor + "\n");
        put(dir + "/class", "0x120000\n");
        link(dir + "/driver", "../../drivers/" + driver);
        link(dir + "/iommu_group", fmt::format("../../iommu_groups/{}", group));
    }
    Status rules(sdk::Value::List list) {
        return device_.set_config(
            sdk::config_detail::encode_msgpack(sdk::Value::Map{{"rule", std::move(list)}}));
    }
    std::string devices() {
        std::string out;
        const auto groups = device_.fingerprint();
        for (const auto& group : *groups)
            for (const auto& one : group.devices)
                out += fmt::format("{} {} at {}: {}\n", group.name, one.id, one.pci_bus_id,
                                   one.healthy ? "ok" : one.health_description);
        return out;
    }
    std::string nodes(const std::string& id) {
        std::string out;
        const auto reserved = device_.reserve({id});
        for (const auto& node : reserved->devices) out += node.task_path + " ";
        return out;
    }
    PciDevice device_{root_};
};
using Rule = sdk::Value::Map;

TEST_F(Pci, RulesMatchCardsAndOverlappingMatchesAreUnhealthy) {
    EXPECT_EQ(device_.fingerprint().error().code(), Code::NotFound);
    add_card("0000:03:00.0", "0x10ee", "xocl", 1);
    put("/sys/bus/pci/devices/0000:03:00.0/drm/renderD130/uevent", "MAJOR=226\nDEVNAME=dri/renderD130\n");
    add_card("0000:04:00.0", "0x10ee", "vfio-pci", 7);
    add_card("0000:04:00.1", "0x10ee", "vfio-pci", 7);
    add_card("0000:05:00.0", "\xff", "other", 9);
    ASSERT_TRUE(rules({Rule{{"name", "xilinx/fpga/u250"}, {"vendor_id", "10EE"}, {"class_id", "12"}},
                       Rule{{"name", "any/fpga/xocl"}, {"driver", "xocl"}}}));
    EXPECT_EQ(
        devices(),
        "u250 0000:03:00.0 at 0000:03:00.0: ok\nu250 0000:04:00.0 at 0000:04:00.0: ok\n"
        "u250 0000:04:00.1 at 0000:04:00.1: it overlaps with 0000:04:00.0 of rule \"xilinx/fpga/u250\"\n"
        "xocl 0000:03:00.0 at 0000:03:00.0: it overlaps with 0000:03:00.0 of rule \"xilinx/fpga/u250\"\n");
    EXPECT_EQ(nodes("0000:03:00.0"), "/dev/dri/renderD130 ");
    EXPECT_EQ(nodes("0000:04:00.0"), "/dev/vfio/vfio /dev/vfio/7 ");
    EXPECT_EQ(device_.reserve({"0000:04:00.0"})->env.at("DROVER_DEVICES_FPGA"), "0000:04:00.0");
}

TEST_F(Pci, AnOverlappingAcceleratorHasAnIdOfItsOwn) {
    add_card("0000:03:00.0", "0x10ee", "vfio-pci", 1);
    ASSERT_TRUE(rules({Rule{{"name", "xilinx/fpga/u250"}, {"vendor_id", "10EE"}},
                       Rule{{"name", "any/fpga/vfio"}, {"driver", "vfio-pci"}, {"accelerator", true}}}));
    EXPECT_EQ(devices(),
              "u250 0000:03:00.0 at 0000:03:00.0: ok\nvfio 0000:03:00.0#2 at : it overlaps with "
              "0000:03:00.0 of rule \"xilinx/fpga/u250\"\n");
}

TEST_F(Pci, AGpuComesWithItsDrmFilesOnly) {
    const std::string dir = "/sys/bus/pci/devices/0000:03:00.0";
    add_card("0000:03:00.0", "0x8086", "xe", 1);
    put(dir + "/drm/renderD128/uevent", "DEVNAME=dri/renderD128\n");
    put(dir + "/mei/mei0/uevent", "DEVNAME=mei0\n");
    ASSERT_TRUE(rules({Rule{{"name", "intel/xpu/arc"}, {"driver", "xe"}, {"accelerator", true}}}));
    EXPECT_EQ(nodes("0000:03:00.0"), "/dev/dri/renderD128 /dev/mei0 ");
    put(dir + "/class", "0x030000\n");
    EXPECT_EQ(nodes("0000:03:00.0"), "/dev/dri/renderD128 ");
    EXPECT_EQ(device_.fingerprint()->at(0).device_class, sdk::DeviceClass::Accelerator);
}

TEST_F(Pci, ACharacterDeviceHasTheLocalityOfItsController) {
    link("/dev/ttyUSB0", "/dev/null");
    put("/dev/ttyUSB1", "no device");
    link("/sys/dev/char/1:3", "../../devices/pci0000:00/0000:00:1c.0/0000:02:00.0/usb1/1-2/tty/ttyUSB0");
    ASSERT_TRUE(rules({Rule{{"name", "ftdi/serial/ft232"}, {"paths", sdk::Value::List{"/dev/ttyUSB*"}}}}));
    EXPECT_EQ(devices(), "ft232 /dev/ttyUSB0 at 0000:02:00.0: ok\n");
    ::unlink((root_ + "/dev/ttyUSB0").c_str());
    EXPECT_EQ(devices(), "");
}

TEST_F(Pci, RdmaAdaptersShareTheConnectionManager) {
    for (const int i : {1, 2}) {
        const auto address = fmt::format("0000:0{}:00.0", i);
        add_card(address, "0x15b3", "mlx5_core", i);
        put(fmt::format("/sys/bus/pci/devices/{}/infiniband_mad/umad/uevent", address),
            fmt::format("DEVNAME=infiniband/umad{}\n", i));
        put(fmt::format("/sys/bus/pci/devices/{}/infiniband_verbs/uverbs{}/uevent", address, i),
            fmt::format("DEVNAME=infiniband/uverbs{}\n", i));
    }
    put("/dev/infiniband/rdma_cm", "");
    ASSERT_TRUE(rules({Rule{{"name", "mellanox/rdma/cx7"}, {"vendor_id", "15b3"}}}));
    EXPECT_EQ(nodes("0000:01:00.0"), "/dev/infiniband/uverbs1 /dev/infiniband/rdma_cm ");
    EXPECT_EQ(nodes("0000:02:00.0"), "/dev/infiniband/uverbs2 /dev/infiniband/rdma_cm ");
}

TEST_F(Pci, ADeviceWithoutAUsableCdiSpecificationDrains) {
    add_card("0000:01:00.0", "0x15b3", "mlx5_core", 1);
    put("/sys/bus/pci/devices/0000:01:00.0/card/uevent", "DEVNAME=card0\n");
    ASSERT_TRUE(rules({Rule{{"name", "a/b/c"}, {"vendor_id", "15b3"}, {"cdi_kind", "x.com/y"}}}));
    const auto device = [this] { return device_.fingerprint().value().at(0).devices.at(0); };
    EXPECT_TRUE(device().health_description.starts_with("no CDI specification")) << devices();
    put("/etc/cdi/a.yaml",
        "cdiVersion: 0.5.0\nkind: x.com/y\ndevices: [{name: '0000:01:00.0'}]\n"
        "containerEdits: {mounts: [{containerPath: /a, hostPath: " +
            root_ + "/lib}]}\n");
    EXPECT_TRUE(!device().healthy && device().draining);
    put("/lib", "");
    EXPECT_TRUE(device().healthy) << devices();
}

TEST_F(Pci, InvalidRulesAreReported) {
    const auto error = [this](Rule rule) { return rules({std::move(rule)}).error().message(); };
    EXPECT_EQ(error({{"name", "fpga"}}), "rule[0]: name: expected \"vendor/type/model\", found \"fpga\"");
    EXPECT_TRUE(error({{"name", "a/b/c"}}).ends_with("found neither"));
    EXPECT_TRUE(error({{"name", "a/b/c"}, {"vendor_id", "xilinx"}}).ends_with("found \"xilinx\""));
    EXPECT_TRUE(error({{"name", "a/b/c"}, {"paths", sdk::Value::List{"/dev/../etc"}}})
                    .ends_with("found \"/dev/../etc\""));
}

}  // namespace
}  // namespace drover::devices
