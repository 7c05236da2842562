// SPDX-License-Identifier: Apache-2.0
// Tests reserved cores, NUMA memory nodes and shared cores. Confinement to a memory node is observable only
// on a machine with two NUMA nodes, such as the virtual machine of tests/host/hypervisors.py.
#include "tests/conformance/driver_fixture.h"

namespace drover::conformance {
namespace {

class CoresTest : public DriverTest {
 protected:
    // Returns the online CPUs or NUMA nodes as a list such as "0-3".
    static std::string online(const char* kind) {
        return std::string(trim(read_file(fmt::format("/sys/devices/system/{}/online", kind)).value_or("0")));
    }
    static std::string last_of(const std::string& list) { return list.substr(list.find_last_of("-,") + 1); }

    // Waits until the task reports this CPU affinity.
    bool runs_on(const std::string& cpus) {
        return eventually([&] { return ends_with(out(), "Cpus_allowed_list:\t" + cpus + "\n"); });
    }
};

TEST_P(CoresTest, ReservedCoresAndTheirMemoryNodeAreApplied) {
    const auto core = last_of(online("cpu")), node = last_of(online("node"));
    sdk::TaskConfig config = shell("grep _allowed_list /proc/self/status; echo up; sleep 600");
    config.resources.linux_resources.cpuset_cpus = core;
    config.resources.linux_resources.cpuset_mems = node;
    ASSERT_OK(plugin_->start_task(config));
    ASSERT_TRUE(says("up"));
    EXPECT_EQ(out(), fmt::format("Cpus_allowed_list:\t{}\nMems_allowed_list:\t{}\nup\n", core, node));
    fmt::print("memory of node {} of {}\n", node, online("node"));
}

TEST_P(CoresTest, ATaskWithoutCoresLeavesThoseThatOthersReserve) {
    const auto all = online("cpu"), last = last_of(all);
    const char* script = "while :; do grep Cpus_allowed_list /proc/self/status; sleep 0.2; done";
    const sdk::TaskConfig config = shell(script);
    ASSERT_OK(plugin_->start_task(config));
    ASSERT_TRUE(runs_on(all)) << out();
    for (const std::string& cpus : {std::string("0"), last, std::string()}) {
        ASSERT_OK(plugin_->confine_task(config.id, cpus));
        EXPECT_TRUE(runs_on(cpus.empty() ? all : cpus)) << out();
    }
}

TEST_P(CoresTest, ATaskThatBeginsOnTheSharedCoresGetsAllAgain) {
    sdk::TaskConfig config = shell("while :; do grep Cpus_allowed_list /proc/self/status; sleep 0.2; done");
    config.resources.linux_resources.shared_cpus = "0";
    ASSERT_OK(plugin_->start_task(config));
    ASSERT_TRUE(runs_on("0")) << out();
    EXPECT_TRUE(starts_with(out(), "Cpus_allowed_list:\t0\n")) << out();
    ASSERT_OK(plugin_->confine_task(config.id, ""));
    EXPECT_TRUE(runs_on(online("cpu"))) << out();
}

INSTANTIATE_TEST_SUITE_P(Drivers, CoresTest, ::testing::Values(kRawExec, kExec, kDocker, kOci),
                         [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace drover::conformance
