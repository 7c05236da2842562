// SPDX-License-Identifier: Apache-2.0
// Tests topology detection on synthetic hwloc machines and XML files.
#include "fingerprint/machine.h"

#include <gtest/gtest.h>

#include "base/files.h"
#include "base/strings.h"
#include "fingerprint/detector.h"

namespace drover::fingerprint {
namespace {

model::Node machine_of(const char* variable, const std::string& value) {
    ::setenv(variable, value.c_str(), 1);
    const agentconfig::AgentConfig config;
    model::Node node;
    EXPECT_TRUE(detect_cpu({config, "", "/nonexistent"}, node));
    ::unsetenv(variable);
    return node;
}

model::Node machine_in(const char* file) {
    return machine_of("HWLOC_XMLFILE",
                      fmt::format("{}/tests/e2e/gpu/machines/{}", ::getenv("DROVER_SOURCE_DIR"), file));
}

// Returns "socket/NUMA node/L3/physical core" for a CPU.
std::string location_of(const model::Node& node, int id) {
    const auto& core = node.node_resources().processors().topology().cores(id);
    return fmt::format("{}/{}/{}/{}", core.socket_id(), core.node_id(),
                       core.has_l3() ? std::to_string(core.l3()) : "-", core.physical());
}

TEST(Machine, TwoSocketsWithTwoCachesEach) {
    const auto node = machine_of("HWLOC_SYNTHETIC", "pack:2 [numa(memory=64GiB)] l3:2 core:4 pu:2");
    EXPECT_EQ(node.attributes().at("numa.node1.cores"), "16-31");
    EXPECT_EQ(location_of(node, 1), "0/0/0/0");
    EXPECT_EQ(location_of(node, 27), "1/1/24/26");
    EXPECT_EQ(node.node_resources().processors().topology().memory_mb(1), 65536);
}

TEST(Machine, FourSocketsOfTwoNodes) {
    const auto node = machine_of("HWLOC_SYNTHETIC", "pack:4 l3:2 [numa] core:8 pu:2");
    EXPECT_EQ(node.attributes().at("numa.node.count"), "8");
    EXPECT_EQ(location_of(node, 127), "3/7/112/126");
}

TEST(Machine, ArmWithoutThreadsL3OrSpeeds) {
    const auto node = machine_of("HWLOC_SYNTHETIC", "pack:1 l2:40 core:2 pu:1");
    EXPECT_EQ(location_of(node, 79), "0/0/-/79");
    EXPECT_EQ(node.attributes().at("cpu.totalcompute"), "80000");
    EXPECT_TRUE(node.node_resources().processors().topology().memory_mb().empty());
}

TEST(Machine, FastAndSlowCoresOfWhichOneIsForbidden) {
    const auto node = machine_in("hybrid.xml");
    EXPECT_EQ(node.attributes().at("cpu.numcores.performance"), "2");
    EXPECT_EQ(node.attributes().at("cpu.numcores.efficiency"), "2");
    EXPECT_EQ(node.attributes().at("cpu.reservablecores"), "3");
    EXPECT_EQ(location_of(node, 1), "0/0/0/0");
}

TEST(Machine, EightGpusOnTwoNodes) {
    const auto node = machine_in("eight-gpus.xml");
    const auto& topology = node.node_resources().processors().topology();
    std::vector<std::string> gpus, others;
    for (const auto& one : topology.pci())
        (one.kind() == "gpu" ? gpus : others)
            .push_back(fmt::format("{}{} {} {}", one.name(), one.bus_id().substr(5, 2), one.numa_node(),
                                   one.pci_switch()));
    EXPECT_EQ(join(gpus, ", "),
              "11 0 0000:10:01.0, 12 0 0000:10:01.0, 13 0 0000:10:02.0, 14 0 0000:10:02.0, "
              "91 1 0000:90:01.0, 92 1 0000:90:01.0, 93 1 0000:90:02.0, 94 1 0000:90:02.0");
    EXPECT_EQ(join(others, ", "), "eth010 0 , nvme0n190 1 ");
    EXPECT_EQ(topology.distances(0).values(1), 21u);
}

TEST(Machine, HugePagesOfEachSizeThatCanBeRead) {
    char root[] = "/tmp/drover-pages-XXXXXX";
    ASSERT_NE(::mkdtemp(root), nullptr);
    for (const auto& [size, pages] :
         {std::pair("2048", "512\n"), std::pair("1048576", "0\n"), std::pair("64", "?")}) {
        const auto dir = fmt::format("{}/sys/kernel/mm/hugepages/hugepages-{}kB", root, size);
        ASSERT_TRUE(make_dirs(dir) && write_file(dir + "/nr_hugepages", pages));
    }
    const agentconfig::AgentConfig config;
    model::Node node;
    EXPECT_TRUE(detect_hugepages({config, "", root}, node) && remove_tree(root));
    EXPECT_EQ(node.attributes().size(), 2u);
    EXPECT_EQ(node.attributes().at("memory.hugepages.2MiB"), "512");
    EXPECT_EQ(node.attributes().at("memory.hugepages.1GiB"), "0");
}

}  // namespace
}  // namespace drover::fingerprint
