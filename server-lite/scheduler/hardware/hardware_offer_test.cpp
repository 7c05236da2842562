// SPDX-License-Identifier: Apache-2.0
// The test machine has two NUMA nodes. Each has two L3 caches with two 2-thread cores each (threads N and
// N+16 share a core), and four 24 GiB GPUs on two PCI switches.
#include "server-lite/scheduler/hardware/hardware_offer.h"

#include <gtest/gtest.h>

#include <random>

#include "base/strings.h"
#include "model/image_tasks.h"
#include "model/node_faults.h"
#include "model/shortages.h"
#include "server-lite/scheduler/hardware/fit.h"

namespace drover::server {
namespace {

class HardwareOffers : public ::testing::Test {
 protected:
    HardwareOffers() {
        auto& has = *node_.mutable_node_resources();
        has.mutable_memory()->set_memory_mb(2000);
        auto& topology = *has.mutable_processors()->mutable_topology();
        for (const uint32_t numa : {0u, 1u}) topology.add_node_ids(numa), topology.add_memory_mb(1000);
        for (const uint32_t thread : {0u, 16u})
            for (uint32_t id = 0; id < 8; ++id) {
                auto& core = *topology.add_cores();
                core.set_id(id + thread);
                core.set_physical(id);
                core.set_l3(id / 2 * 2);
                core.set_node_id(id / 4);
                core.set_grade(true);
                has.mutable_cpu()->add_reservable_cpu_cores(id + thread);
            }
        auto& gpus = *has.add_devices();
        gpus.set_type("gpu");
        gpus.mutable_sharing()->set_memory_mb(24576);
        for (uint32_t i = 0; i < 8; ++i) {
            auto& gpu = *gpus.add_instances();
            gpu.set_id(std::to_string(i));
            gpu.set_healthy(true);
            gpu.mutable_locality()->set_pci_bus_id(fmt::format("card{}", i));
            gpu.mutable_locality()->set_numa_node(i / 4);
            gpu.mutable_locality()->set_pci_switch(fmt::format("switch{}", i / 2));
        }
    }

    model::NodeDeviceResource& gpus() { return *node_.mutable_node_resources()->mutable_devices(0); }

    // Allocates the resources, and returns their description or the reason for failure.
    std::string take(int cores, uint64_t count, const char* numa = "none", const char* memory = "",
                     int memory_mb = 10) {
        model::TaskGroup group;
        auto& wants = *group.add_tasks()->mutable_resources();
        group.mutable_tasks(0)->set_driver(driver_);
        wants.set_cores(cores);
        wants.set_memory_mb(memory_mb);
        wants.mutable_numa()->set_affinity(numa);
        wants.mutable_numa()->add_devices("gpu");
        if (count > 0) {
            wants.add_devices()->set_name("gpu");
            wants.mutable_devices(0)->set_count(count);
            wants.mutable_devices(0)->set_memory(memory);
        }
        if (adapters_ > 0) {
            auto& adapter = *wants.add_devices();
            adapter.set_name("nic");
            adapter.set_count(adapters_);
        }
        const auto ask = HardwareRequest::of(group);
        const auto hardware = hardware_of(node_);
        std::string out;
        const auto offer = offer_hardware(ask, hardware, usage_, &out);
        if (!offer) return out;
        auto& alloc = held_.emplace_back();
        *alloc.mutable_allocated_resources() = model::ask_of(group, false);
        offer->put(ask, hardware, usage_, *alloc.mutable_allocated_resources());
        NodeUsage placed;
        add_usage(placed, alloc);
        EXPECT_EQ(exhausted(node_, usage_, placed), "") << "the leader must take what was offered";
        add_usage(usage_, alloc);
        const auto& given = alloc.allocated_resources().tasks().at("");
        if (cores > 0) out += fmt::format("cores {} ", fmt::join(given.cpu().reserved_cores(), ","));
        if (given.cpu().has_memory_node()) out += fmt::format("node {} ", given.cpu().memory_node());
        if (count > 0) out += fmt::format("gpus {}", fmt::join(given.devices(0).device_ids(), ","));
        if (adapters_ > 0)
            out += fmt::format(" nics {}", fmt::join(given.devices().rbegin()->device_ids(), ","));
        return std::string(trim(out));
    }

    // Adds one network adapter below each of these switches.
    void add_adapters(std::initializer_list<uint32_t> switches) {
        auto& group = *node_.mutable_node_resources()->add_devices();
        group.set_type("nic");
        for (const uint32_t below : switches) {
            auto& adapter = *group.add_instances();
            adapter.set_id(std::to_string(group.instances_size() - 1));
            adapter.set_healthy(true);
            adapter.mutable_locality()->set_numa_node(below / 2);
            adapter.mutable_locality()->set_pci_switch(fmt::format("switch{}", below));
        }
    }

    void link(int a, int b, uint32_t links) {
        for (const auto& [from, to] : {std::pair(a, b), std::pair(b, a)}) {
            auto& locality = *gpus().mutable_instances(from)->mutable_locality();
            locality.set_link_group("mesh");
            (*locality.mutable_links())[std::to_string(to)] = links;
        }
    }

    // Links each GPU to the others of its NUMA node, and to one of the other NUMA node, as in a DGX-1.
    void link_as_cube_mesh() {
        for (int a = 0; a < 8; ++a)
            for (int b = 0; b < a; ++b)
                if (a / 4 == b / 4 || a == b + 4) link(a, b, 1);
    }

    uint64_t adapters_ = 0;  // how many take() requests
    std::string driver_;
    model::Node node_;
    NodeUsage usage_;
    std::vector<model::Allocation> held_;
};

TEST_F(HardwareOffers, WholeCoresFirstUnderOneCacheOrOnOneNode) {
    EXPECT_EQ(take(2, 0), "cores 0,16");
    EXPECT_EQ(take(4, 0), "cores 2,3,18,19") << "the first cache has only two left";
    EXPECT_EQ(take(6, 0), "cores 4,5,6,20,21,22");
    EXPECT_EQ(take(1, 0), "cores 1");
    EXPECT_EQ(take(2, 0), "cores 7,23");
    EXPECT_EQ(take(2, 0), "cores");
}

TEST_F(HardwareOffers, ImagesGetOnlyGpusThatCdiCovers) {
    (*gpus().mutable_attributes())[model::kCdiMissingIds].set_string("0,1,2,3,4,6,7");
    driver_ = "oci";
    EXPECT_EQ(take(0, 1), "gpus 5");
    EXPECT_EQ(take(0, 1), model::kNoDevicesLabel);
    driver_ = "docker";
    EXPECT_TRUE(take(0, 1).starts_with("gpus ")) << "a Docker daemon has NVIDIA's runtime";
    const size_t with_daemon = hardware_of(node_).layout_hash;
    (*node_.mutable_attributes())[model::kDockerServedBy] = "oci";
    EXPECT_NE(hardware_of(node_).layout_hash, with_daemon);
    EXPECT_EQ(take(0, 1), model::kNoDevicesLabel);
    driver_ = "exec";
    EXPECT_TRUE(take(0, 6).starts_with("gpus "));
}

TEST_F(HardwareOffers, AnotherTaskOfTheGroupLeavesAnImageItsGpu) {
    (*gpus().mutable_attributes())[model::kCdiMissingIds].set_string("1,2,3,4,5,6,7");
    model::TaskGroup group;
    for (const char* driver : {"exec", "oci"}) {
        auto& task = *group.add_tasks();
        task.set_driver(driver);
        task.mutable_resources()->add_devices()->set_name("gpu");
    }
    const auto offer = offer_hardware(HardwareRequest::of(group), hardware_of(node_), usage_);
    ASSERT_TRUE(offer);
    EXPECT_EQ(offer->devices[1].indexes, std::vector<size_t>{0});
}

TEST_F(HardwareOffers, FastCoresBeforeSlowOnes) {
    for (auto& core :
         *node_.mutable_node_resources()->mutable_processors()->mutable_topology()->mutable_cores())
        core.set_grade(core.physical() == 5);
    EXPECT_EQ(take(2, 0), "cores 5,21");
}

TEST_F(HardwareOffers, NumaBindsCoresMemoryAndDevices) {
    EXPECT_EQ(take(0, 1), "gpus 0");
    EXPECT_EQ(take(2, 4, "require"), "cores 4,20 node 1 gpus 4,5,6,7");
    EXPECT_EQ(take(10, 0, "require"), kNoNumaNode);
    EXPECT_EQ(take(2, 0, "require", "", 995), "cores 0,16 node 0") << "the other has 990 MB left";
    EXPECT_EQ(take(2, 1, "require"), kNoNumaNode) << "its GPUs are where no memory is left";
    EXPECT_EQ(take(2, 1, "prefer"), "cores 1,17 gpus 1");
}

TEST_F(HardwareOffers, PicksAdjacentDevicesAndPreservesLargeSets) {
    EXPECT_EQ(take(0, 1), "gpus 0");
    EXPECT_EQ(take(0, 2), "gpus 2,3");
    EXPECT_EQ(take(0, 1), "gpus 1");
    EXPECT_EQ(take(0, 4), "gpus 4,5,6,7");
}

TEST_F(HardwareOffers, NvlinkCountsMoreThanASwitch) {
    for (const int i : {3, 4}) gpus().mutable_instances(i)->mutable_locality()->set_link_group("bridge");
    EXPECT_EQ(take(0, 2), "gpus 3,4");
}

TEST_F(HardwareOffers, PicksDirectlyLinkedGpus) {
    link_as_cube_mesh();
    for (auto& gpu : *gpus().mutable_instances()) {
        gpu.mutable_locality()->clear_pci_switch();
        gpu.mutable_locality()->clear_numa_node();
    }
    EXPECT_EQ(take(0, 3), "gpus 0,1,2");
    EXPECT_EQ(take(0, 2), "gpus 3,7") << "3 and 4 are connected only through other GPUs";
    EXPECT_EQ(take(0, 3), "gpus 4,5,6");
}

TEST_F(HardwareOffers, PrefersMoreLinksButAllPairsFirst) {
    link_as_cube_mesh();
    link(1, 5, 6);
    link(4, 7, 2);
    EXPECT_EQ(take(0, 4), "gpus 4,5,6,7");
    link(1, 2, 2);
    EXPECT_EQ(take(0, 2), "gpus 1,2");
}

TEST_F(HardwareOffers, OneGpuBreaksTheFewestLinks) {
    link_as_cube_mesh();
    for (const int i : {1, 2, 3, 5, 6}) gpus().mutable_instances(i)->set_healthy(false);
    EXPECT_EQ(take(0, 1), "gpus 0");
    for (const int i : {1, 2, 6}) gpus().mutable_instances(i)->set_healthy(true);
    link(1, 4, 1);
    link(1, 7, 1);
    EXPECT_EQ(take(0, 1), "gpus 2");
}

TEST_F(HardwareOffers, AdaptersAreBelowTheSwitchesOfTheGpus) {
    add_adapters({3, 3, 2, 2, 1, 1, 0, 0});
    adapters_ = 1;
    EXPECT_EQ(take(0, 2), "gpus 0,1 nics 6");
    adapters_ = 2;
    EXPECT_EQ(take(0, 4), "gpus 4,5,6,7 nics 0,2") << "one for each switch";
}

TEST_F(HardwareOffers, GpusMoveToAFreeAdapter) {
    add_adapters({3, 3, 3});
    adapters_ = 1;
    EXPECT_EQ(take(0, 2), "gpus 6,7 nics 0");
    EXPECT_EQ(take(0, 2), "gpus 4,5 nics 1") << "the same NUMA node";
    EXPECT_EQ(take(0, 2), "gpus 0,1 nics 2") << "distance never prevents a placement";
}

TEST_F(HardwareOffers, SharesFillOneCardFirst) {
    for (const char* gets : {"gpus 0", "gpus 0", "gpus 1"}) EXPECT_EQ(take(0, 1, "none", "10 GiB"), gets);
    EXPECT_EQ(take(0, 1, "none", "4 GiB"), "gpus 0") << "to the last MiB";
    EXPECT_EQ(take(0, 1, "none", "25 GiB"), model::kNoDevicesLabel);
    EXPECT_EQ(take(0, 7), model::kNoDevicesLabel);
    gpus().mutable_sharing()->set_replicas(3);
    for (const char* gets : {"gpus 1", "gpus 2", "gpus 2", "gpus 2", "gpus 3"}) EXPECT_EQ(take(0, 1), gets);
    EXPECT_EQ(held_.back().allocated_resources().tasks().at("").devices(0).memory_mb(), 8192);
}

// Tasks start and stop while cards fail, are repartitioned, and change their sharing settings.
TEST_F(HardwareOffers, NeverAssignsHardwareTwice) {
    std::mt19937 random(25);
    size_t given = 0;
    for (int step = 0; step < 4000; ++step) {
        auto& card = *gpus().mutable_instances(static_cast<int>(random() % 8));
        const auto what = random() % 20;
        if (what == 0) card.set_healthy(random() % 4 > 0);
        if (what == 1) card.set_id(fmt::format("anew{}", step));
        if (what == 2) gpus().mutable_sharing()->set_replicas(static_cast<int64_t>(random() % 5));
        if (what >= 3 && what < 9 && !held_.empty()) {
            const auto ended = held_.begin() + static_cast<ptrdiff_t>(random() % held_.size());
            subtract_usage(usage_, *ended);
            held_.erase(ended);
        }
        if (what < 9) continue;
        const size_t before = held_.size();
        const int cores = static_cast<int>(random() % 3);
        take(cores, 1 + random() % 3,
             cores == 0     ? "none"
             : random() % 2 ? "require"
                            : "prefer",
             random() % 2 ? "" : fmt::format("{} MiB", 1 + random() % 24576).c_str());
        given += held_.size() - before;
        std::map<std::string, double> shares;
        std::map<std::string, std::string> ids;
        std::set<uint32_t> taken;
        for (const auto& alloc : held_) {
            const auto& task = alloc.allocated_resources().tasks().at("");
            for (const auto core : task.cpu().reserved_cores())
                ASSERT_TRUE(taken.insert(core).second) << step;
            const auto& devices = task.devices(0);
            for (int i = 0; i < devices.cards_size(); ++i) {
                ASSERT_LE(shares[devices.cards(i)] += devices.share() > 0 ? devices.share() : 1, 1 + 1e-7)
                    << step;
                ASSERT_EQ(ids.emplace(devices.cards(i), devices.device_ids(i)).first->second,
                          devices.device_ids(i))
                    << step;
            }
        }
    }
    EXPECT_GT(given, 500u);
}

TEST_F(HardwareOffers, CoresFollowTheGpusNumaNodes) {
    EXPECT_EQ(take(4, 8), "cores 0,4,16,20 gpus 0,1,2,3,4,5,6,7");
}

TEST_F(HardwareOffers, APlainRequestTakesAPartitionLast) {
    auto& small = *node_.mutable_node_resources()->add_devices();
    small.set_type("gpu");
    small.set_name("small");
    small.mutable_sharing()->set_memory_mb(512);
    (*small.mutable_attributes())["kind"].set_string("partition");
    small.add_instances()->set_id("part");
    small.mutable_instances(0)->set_healthy(true);
    for (int i = 0; i < 8; ++i) EXPECT_NE(take(0, 1), "gpus part");
    EXPECT_EQ(take(0, 1), "gpus part");
}

}  // namespace
}  // namespace drover::server
