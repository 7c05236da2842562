// SPDX-License-Identifier: Apache-2.0
#include "fingerprint/rdma.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "base/files.h"
#include "base/strings.h"

namespace drover::fingerprint {
namespace {

// Adapter N shares a PCI switch with GPU N.
class Rdma : public ::testing::Test {
 protected:
    void SetUp() override {
        ASSERT_NE(::mkdtemp(root_.data()), nullptr);
        put("/dev/infiniband/rdma_cm");
        for (int i = 0; i < 3; ++i) {
            set_port(i, "4: ACTIVE");
            put(fmt::format("/nic{0}/infiniband_verbs/uverbs{0}", i));
            put(fmt::format("/dev/infiniband/uverbs{}", i));
            std::filesystem::create_symlink(fmt::format("{}/nic{}", root_, i),
                                            fmt::format("{}/sys/class/infiniband/ib{}/device", root_, i));
            for (const char* kind : {"gpu", "nic"}) {
                auto& device =
                    *node_.mutable_node_resources()->mutable_processors()->mutable_topology()->add_pci();
                device.set_bus_id(kind + std::to_string(i));
                device.set_pci_switch(std::to_string(i));
            }
        }
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(root_)); }
    void put(const std::string& path, const std::string& text = "") const {
        ASSERT_TRUE(make_dirs(root_ + path.substr(0, path.rfind('/'))) && write_file(root_ + path, text));
    }
    void set_port(int adapter, const std::string& state) const {
        put(fmt::format("/sys/class/infiniband/ib{}/ports/1/state", adapter), state);
    }
    std::string files(const std::vector<std::string>& cards) const {
        return replace_all(join(rdma_files_for(cards, node_, config_.client(), root_), " "),
                           "/dev/infiniband/", "");
    }

    std::string root_ = "/tmp/drover-rdma-XXXXXX";
    agentconfig::AgentConfig config_;
    model::Node node_;
};

TEST_F(Rdma, GpusGetTheNearestUsableAdapters) {
    EXPECT_EQ(files({}), "");
    EXPECT_EQ(files({"gpu0", "gpu2"}), "rdma_cm uverbs0 uverbs2");
    set_port(0, "1: DOWN");
    EXPECT_EQ(files({"gpu0"}), "rdma_cm uverbs1 uverbs2");
    (*config_.mutable_client()->mutable_options())["rdma.exclude"] = "other, ib1";
    EXPECT_EQ(files({"gpu1"}), "rdma_cm uverbs2");
    node_.mutable_node_resources()->add_devices()->add_instances()->mutable_locality()->set_pci_bus_id(
        "nic2");
    EXPECT_EQ(files({"gpu2"}), "");
}

TEST_F(Rdma, OnlyAPortThatWasActiveIsDown) {
    std::string states;
    for (const char* port : {"1: DOWN", "4: ACTIVE", "1: DOWN", "2: INIT", "4: ACTIVE"}) {
        set_port(0, port);
        ASSERT_TRUE(detect_rdma({config_, "", root_}, node_));
        states += node_.attributes().at("unique.rdma.ib0") + " ";
    }
    EXPECT_EQ(states, "inactive active down down active ");
}

}  // namespace
}  // namespace drover::fingerprint
