// SPDX-License-Identifier: Apache-2.0
// The plugin's own code over a library that stands in for NVIDIA's (fake_nvml.cpp), loaded as that is.
#include "devices/nvidia/nvidia_device.h"

#include <dlfcn.h>
#include <gmock/gmock.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/un.h>

#include "base/files.h"
#include "devices/nvidia/gpu_nodes.h"
#include "devices/testing.h"

namespace drover::devices {
namespace {

using testing::ElementsAre, testing::HasSubstr;

constexpr char kBootId[] = "/proc/sys/kernel/random/boot_id";
constexpr char kTwoGpus[] =
    "gpu uuid=GPU-a name=NVIDIA_H100 bus=59 minor=0 mib=81559 used_mib=512 power_limit_mw=700000 "
    "power_mw=90500 "
    "cores_mhz=1980 memory_mhz=2619 pci_generation=5 pci_width=16 capability=90 persistence=1 celsius=41\n"
    "gpu uuid=GPU-b name=Tesla_T4 minor=1\n";

std::string msgpack(const sdk::Value::Map& config) {
    return sdk::config_detail::encode_msgpack(config);
}

class Nvidia : public FakeRoot {
 protected:
    Nvidia() {
        put(kBootId, "first\n");
        ::setenv("DROVER_FAKE_GPUS", (root_ + "/gpus").c_str(), 1);
        // By its path once; the plugin then finds it by its name, as it finds NVIDIA's in the system's
        // directories.
        const std::string build = ::getenv("DROVER_BUILD_DIR");
        const std::string library = build + "/lib/drover/fake-nvml/libnvidia-ml.so.1";
        library_ = ::dlopen(library.c_str(), RTLD_NOW);
        EXPECT_NE(library_, nullptr) << ::dlerror();
        say(kTwoGpus);
    }
    ~Nvidia() override { ::dlclose(library_); }
    void say(const std::string& gpus) { ASSERT_TRUE(write_file(root_ + "/gpus", gpus)); }

    // Returns a letter for each GPU: h for healthy, d for draining, and f for failed.
    static std::string states(NvidiaDevice& plugin) {
        std::string out;
        const auto groups = plugin.fingerprint();
        for (const auto& group : groups.value())
            for (const auto& gpu : group.devices) out += gpu.healthy ? 'h' : gpu.draining ? 'd' : 'f';
        return out;
    }
    std::string states_with(const std::vector<std::string>& gpus) {
        std::string text;
        for (size_t i = 0; i < gpus.size(); ++i)
            text += fmt::format("gpu uuid=g{0} name=X bus={0} minor={0} {1}\n", i, gpus[i]);
        say(text);
        return states(device_);
    }
    std::string states_after_restart(const sdk::Value::Map& config = {}) {
        NvidiaDevice restarted(root_);
        EXPECT_TRUE(restarted.set_config(msgpack(config)));
        return states(restarted);
    }
    sdk::DeviceGroup first_group() { return device_.fingerprint().value().at(0); }
    // Returns "all", "none" or the IDs of the group's GPUs that images cannot use.
    std::string without_cdi(size_t group = 0) {
        const auto attributes = device_.fingerprint().value().at(group).attributes;
        const auto ids = attributes.find("unique.cdi_missing_ids");
        if (ids != attributes.end()) return ids->second.text();
        return attributes.contains("cdi_missing") ? "all" : "none";
    }
    void put_cdi(const std::string& devices) {
        put("/etc/cdi/nvidia.yaml", "cdiVersion: 0.5.0\nkind: nvidia.com/gpu\ndevices: [" + devices + "]\n");
    }

    void* library_ = nullptr;
    NvidiaDevice device_{root_};
};

TEST_F(Nvidia, GpusOfANameAreAGroupWithWhatTheDriverTells) {
    const auto groups = device_.fingerprint();
    ASSERT_TRUE(groups) << groups.error().message();
    ASSERT_EQ(groups->size(), 2u);
    const sdk::DeviceGroup& h100 = groups->front();
    EXPECT_EQ(h100.vendor + "/" + h100.type + "/" + h100.name, "nvidia/gpu/NVIDIA H100");
    EXPECT_EQ(h100.devices, (std::vector<sdk::Device>{{.id = "GPU-a", .pci_bus_id = "0000:3b:00.0"}}));
    const std::map<std::string, sdk::Attribute> expected{
        {"memory", {int64_t{81559}, "MiB"}},
        {"power", {int64_t{700}, "W"}},
        {"cores_clock", {int64_t{1980}, "MHz"}},
        {"memory_clock", {int64_t{2619}, "MHz"}},
        {"pci_bandwidth", {int64_t{63008}, "MB/s"}},
        {"cdi_missing", {true, ""}},
        {"compute_capability", {9.0, ""}},
        {"persistence_mode", {std::string("Enabled"), ""}},
        {"driver_version", {std::string("550.54.15"), ""}},
    };
    EXPECT_EQ(h100.attributes, expected);
    // The other GPU reports no memory of its own, like a GB10.
    const int64_t host_mib = ::sysconf(_SC_PHYS_PAGES) * ::sysconf(_SC_PAGESIZE) >> 20;
    EXPECT_EQ(groups->back().attributes.size(), 3u);
    EXPECT_EQ(groups->back().attributes.at("memory"), (sdk::Attribute{host_mib, "MiB"}));
    EXPECT_EQ(groups->back().sharing.memory_mb, host_mib);
}

TEST_F(Nvidia, MigInstancesAreDevicesInPlaceOfTheirGpu) {
    say("gpu uuid=GPU-a name=H100 minor=0 mib=81559 mig=1\n"
        "mig uuid=MIG-1 name=H100_MIG_1g.10gb mib=9856 gi=7 ci=0\n"
        "mig uuid=MIG-2 name=H100_MIG_3g.40gb mib=40320 gi=2 ci=0\n");
    const auto groups = device_.fingerprint();
    ASSERT_TRUE(groups) << groups.error().message();
    ASSERT_EQ(groups->size(), 2u);
    EXPECT_EQ(groups->front().name, "H100 MIG 1g.10gb");
    EXPECT_EQ(groups->front().devices.front().id, "MIG-1");
    EXPECT_EQ(groups->front().devices.front().parent, "GPU-a");
    EXPECT_EQ(groups->front().device_class, sdk::DeviceClass::Accelerator);
    EXPECT_EQ(groups->front().attributes.at("memory"), (sdk::Attribute{int64_t{9856}, "MiB"}));
}

TEST_F(Nvidia, AGpuThatIsLostIsUnhealthyUntilItIsBack) {
    ASSERT_TRUE(device_.fingerprint());
    say("gpu error=15\ngpu uuid=GPU-b name=Tesla_T4 minor=1\n");
    auto groups = device_.fingerprint();
    ASSERT_TRUE(groups) << groups.error().message();
    const sdk::Device& lost = groups->front().devices.front();
    EXPECT_EQ(lost.id, "index-0");
    EXPECT_FALSE(lost.healthy);
    EXPECT_EQ(lost.health_description, "GPU: GPU is lost");
    EXPECT_TRUE(groups->back().devices.front().healthy);
    EXPECT_FALSE(device_.reserve({"GPU-a"}));
    say(kTwoGpus);
    groups = device_.fingerprint();
    EXPECT_TRUE(groups->front().devices.front().healthy);
}

TEST_F(Nvidia, ADriverThatIsReplacedIsAnErrorForThatTimeOnly) {
    ASSERT_TRUE(device_.fingerprint());
    say("driver error=9\n");
    EXPECT_EQ(device_.fingerprint().error().message(), "get the GPU count: Driver Not Loaded");
    EXPECT_EQ(device_.fingerprint().error().message(), "libnvidia-ml.so.1: Driver Not Loaded");
    say(kTwoGpus);
    EXPECT_TRUE(device_.fingerprint());
}

TEST_F(Nvidia, ReservationsNameTheGpusForContainersAndForCuda) {
    const auto both = device_.reserve({"GPU-b", "GPU-a"});
    ASSERT_TRUE(both) << both.error().message();
    EXPECT_EQ(both->env, (sdk::StringMap{{"CUDA_VISIBLE_DEVICES", "GPU-b,GPU-a"},
                                         {"NVIDIA_VISIBLE_DEVICES", "GPU-b,GPU-a"}}));
    const auto unknown = device_.reserve({"GPU-x"});
    EXPECT_EQ(unknown.error().code(), Code::NotFound);
    EXPECT_EQ(unknown.error().message(), "there is no GPU \"GPU-x\"");
}

TEST_F(Nvidia, FiguresHaveTheirWhole) {
    const auto groups = device_.stats();
    ASSERT_TRUE(groups) << groups.error().message();
    const sdk::DeviceStats& stats = groups->front().instances.at("GPU-a");
    EXPECT_EQ(std::get<int64_t>(stats.summary.value), 512);
    EXPECT_EQ(stats.summary.denominator, 81559);
    EXPECT_EQ(std::get<int64_t>(stats.stats.values.at("Power usage").value), 90);
    EXPECT_EQ(std::get<int64_t>(stats.stats.values.at("Temperature").value), 41);
    EXPECT_FALSE(stats.stats.values.count("GPU utilization"));  // the driver does not tell
}

TEST_F(Nvidia, ConfigurationLeavesGpusOutOrAll) {
    ASSERT_TRUE(device_.set_config(msgpack({{"ignored_gpu_ids", sdk::Value::List{"GPU-a"}}})));
    EXPECT_EQ(device_.fingerprint()->front().name, "Tesla T4");
    EXPECT_EQ(device_.reserve({"GPU-a"}).error().code(), Code::NotFound);
    EXPECT_EQ(device_.set_config(msgpack({{"fingerprint_period", "0s"}})).error().message(),
              "fingerprint_period: expected more than 0, found 0ns");
    ASSERT_TRUE(device_.set_config(msgpack({{"enabled", false}})));
    EXPECT_EQ(device_.fingerprint().error().code(), Code::NotFound);  // hosts stop asking
}

TEST_F(Nvidia, NvlinkJoinsGpusDirectlyOrThroughASwitch) {
    say("gpu uuid=a name=X bus=1 nvlink=2\ngpu uuid=b name=X bus=2 nvlink=1\n"
        "gpu uuid=c name=X bus=3 nvlink=200,201\ngpu uuid=d name=X bus=4 nvlink=201\ngpu uuid=e name=X "
        "bus=5\n");
    std::string links;
    const auto groups = device_.fingerprint();
    for (const auto& gpu : groups->front().devices) links += gpu.link_group + ",";
    EXPECT_EQ(links, "nvlink0,nvlink0,nvlink1,nvlink1,,");
}

TEST_F(Nvidia, ErrorsOfTheGpuMakeItUnhealthyAndThoseOfAProgramDoNot) {
    const auto machine = [this](const char* a, const char* b, const char* part) {
        say(fmt::format(
            "gpu uuid=a name=X bus=1 {}\ngpu uuid=b name=X bus=2 {}\ngpu uuid=c name=X bus=3 mig=1\n"
            "mig uuid=c1 name=X gi=1 ci=0\nmig uuid=c2 name=X gi=2 ci=0 {}\n",
            a, b, part));
        std::string out;
        const auto groups = device_.fingerprint();
        for (const auto& gpu : groups->front().devices)
            if (!gpu.healthy) out += fmt::format("{}: {}; ", gpu.id, gpu.health_description);
        return out;
    };
    EXPECT_EQ(machine("", "", ""), "");
    EXPECT_EQ(machine("xid=31", "uncorrected=2", ""),
              "b: its memory has ECC errors that could not be corrected; reset it; ");
    const auto marked =
        fmt::format("a: the driver has reported Xid 79{0}c2: the driver has reported Xid 95{0}",
                    "; reset the GPU, then run `drover node device clear`; ");
    EXPECT_EQ(machine("xid=79", "", "xid=95"), marked);
    EXPECT_EQ(machine("", "", ""), marked);
}

TEST_F(Nvidia, XidsFollowTheirClasses) {
    ASSERT_EQ(states_with({"", "", ""}), "hhh");
    EXPECT_EQ(states_with({"xid=63", "xid=92", "xid=121"}), "hhh");
    EXPECT_EQ(states_with({"xid=8", "xid=32", "xid=94"}), "hhh");
    EXPECT_EQ(states_with({"xid=119", "xid=74", "xid=900"}), "fdd");
    EXPECT_EQ(states_with({"xid=74", "xid=79", ""}), "ffd");
}

TEST_F(Nvidia, TheRecoveryActionDecidesForAmbiguousXids) {
    ASSERT_TRUE(device_.set_config(msgpack({{"drain_xids", sdk::Value::List{74}}})));
    ASSERT_EQ(states_with({"", "", "", "", ""}), "hhhhh");
    EXPECT_EQ(states_with({"xid=145 recovery=0", "xid=109 recovery=0", "xid=145 recovery=4",
                           "xid=74 recovery=0", "xid=109"}),
              "hhddd");
    EXPECT_EQ(states_with({"", "", "recovery=0", "recovery=0", ""}), "hhhdd");
}

TEST_F(Nvidia, XidClassesCanBeOverridden) {
    using List = sdk::Value::List;
    ASSERT_TRUE(device_.set_config(
        msgpack({{"ignored_xids", List{79}}, {"drain_xids", List{119}}, {"fatal_xids", List{63}}})));
    ASSERT_EQ(states_with({"", "", ""}), "hhh");
    EXPECT_EQ(states_with({"xid=79", "xid=119", "xid=63"}), "hdf");
    EXPECT_EQ(
        device_.set_config(msgpack({{"ignored_xids", List{79}}, {"fatal_xids", List{79}}})).error().message(),
        "fatal_xids: Xid 79 is listed more than once");
}

TEST_F(Nvidia, AFaultLastsUntilItIsClearedOrTheGpuIsResetOrTheMachineReboots) {
    ASSERT_TRUE(device_.set_config(msgpack({})));
    ASSERT_EQ(states_with({"", "", ""}), "hhh");
    ASSERT_EQ(states_with({"xid=79", "xid=119 recovery=1", "xid=79 recovery=0"}), "fff");
    ASSERT_EQ(states_with({"", "recovery=1", "recovery=0"}), "fff");
    EXPECT_EQ(states_after_restart(), "fff");
    EXPECT_EQ(states_after_restart({{"ignored_xids", sdk::Value::List{79}}}), "hfh");
    EXPECT_TRUE(device_.clear_fault("g0"));
    EXPECT_EQ(device_.clear_fault("g1").error().message(),
              "g1 is still unhealthy: the driver requests a reset of the GPU");
    EXPECT_EQ(states_after_restart(), "hff");
    EXPECT_EQ(states_with({"", "recovery=0", "recovery=0"}), "hhf");
    EXPECT_EQ(states_after_restart(), "hhf");
    put(kBootId, "second\n");
    EXPECT_EQ(states_after_restart(), "hhh");
}

TEST_F(Nvidia, RemappingFailuresUnreadyFabricsAndLostGpusAreListed) {
    EXPECT_EQ(
        states_with({"remap_failed=1", "fabric_state=2", "fabric_state=3", "fabric_state=0", "error=15"}),
        "ddhhf");
    EXPECT_THAT(first_group().devices[0].health_description, HasSubstr("remapping"));
    EXPECT_THAT(first_group().devices[1].health_description, HasSubstr("fabric is not ready"));
    EXPECT_EQ(device_.reserve({"index-4"}).error().message(), "index-4: GPU: GPU is lost");
}

TEST_F(Nvidia, AGpuThatIsOnlyOnTheBusIsListedOnce) {
    for (const char* bus : {"00", "01"})
        put(fmt::format("/sys/bus/pci/drivers/nvidia/0000:{}:00.0/class", bus), "0x030200\n");
    EXPECT_EQ(states_with({"", ""}), "hh");
    EXPECT_EQ(states_with({"", "error=15"}), "hf");
    EXPECT_EQ(states_with({"", "error=10"}), "hd");
    EXPECT_EQ(states_with({""}), "hf");
    EXPECT_THAT(device_.reserve({"pci-0000:01:00.0"}).error().message(), HasSubstr("on the PCI bus"));
}

TEST_F(Nvidia, ServicesLeaveOnlyAGpuThatIsItselfFaulty) {
    ASSERT_TRUE(device_.set_config(msgpack({{"mps_pipe_directory", root_}})));
    EXPECT_EQ(states_with({"recovery=4", "fabric_state=2", ""}), "ddd");
    const auto gpus = first_group().devices;
    EXPECT_TRUE(gpus[0].evacuate && !gpus[1].evacuate && !gpus[2].evacuate);
    EXPECT_THAT(gpus[2].health_description, HasSubstr("no MPS daemon"));
}

TEST_F(Nvidia, CardsOfDifferentSizesAreDifferentGroups) {
    states_with({"mib=16380", "mib=8188", "mib=15360"});
    const auto groups = device_.fingerprint().value();
    ASSERT_EQ(groups.size(), 2u);
    EXPECT_EQ(groups[0].name, "X");
    EXPECT_EQ(groups[0].attributes.at("memory"), (sdk::Attribute{int64_t{15360}, "MiB"}));
    EXPECT_EQ(groups[1].name, "X 8GB");
    EXPECT_EQ(device_.stats().value().at(1).name, "X 8GB");
}

TEST_F(Nvidia, OnlyDirectLinksAreCounted) {
    states_with({"nvlink=1,1", "nvlink=0,0,2", "nvlink=1", "nvlink=200"});
    const auto gpus = first_group().devices;
    EXPECT_THAT(gpus[0].links, ElementsAre(testing::Pair("g1", 2u)));
    EXPECT_EQ(gpus[1].links.size(), 2u);
    EXPECT_TRUE(gpus[3].links.empty());
}

TEST_F(Nvidia, OnlyAMultiNodeFabricIsADomainAndGetsAnImexChannel) {
    put("/dev/nvidia-caps-imex-channels/channel0", "");
    states_with({"fabric_state=3"});
    EXPECT_FALSE(first_group().attributes.contains("nvlink_domain"));
    EXPECT_EQ(device_.reserve({"g0"})->devices.size(), 0u);
    states_with({"fabric_state=3 cluster=171 clique=7"});
    EXPECT_EQ(first_group().attributes.at("nvlink_domain").text(), "00000000-0000-0000-0000-0000000000ab.7");
    EXPECT_EQ(device_.reserve({"g0"})->devices.size(), 1u);
}

TEST_F(Nvidia, TheUvmNodeIsCreatedOrTheGpuIsWithheld) {
    put("/dev/nvidiactl", "");
    put("/sbin/modprobe", fmt::format("#!/bin/sh\necho $1 >>{}/loaded\n", root_));
    ASSERT_EQ(::chmod((root_ + "/sbin/modprobe").c_str(), 0700), 0);
    EXPECT_EQ(states_with({""}), "d");
    EXPECT_THAT(first_group().devices[0].health_description, HasSubstr("kernel module is not loaded"));
    EXPECT_EQ(read_file(root_ + "/loaded").value_or(""), "nvidia-uvm\n");
    put("/proc/devices", "Character devices:\n195 nvidia\n509 nvidia-uvm\n");
    const bool may_mknod = ::mknod((root_ + "/null").c_str(), S_IFCHR, makedev(1, 3)) == 0;
    ASSERT_EQ(states(device_), may_mknod ? "h" : "d");
    struct stat node {};
    ::stat((root_ + "/dev/nvidia-uvm").c_str(), &node);
    EXPECT_EQ(node.st_rdev, may_mknod ? makedev(509, 0) : 0);
}

TEST_F(Nvidia, ATegraGpuIsWithheldAsUnsupported) {
    put("/dev/nvidiactl", "");
    put("/dev/nvgpu/igpu0/ctrl", "");
    EXPECT_EQ(states_with({""}), "d");
    EXPECT_THAT(first_group().devices[0].health_description, HasSubstr("(Jetson) are not supported"));
}

TEST_F(Nvidia, CdiNamesFollowDeviceNodesAndSkipStaleEntries) {
    states_with({"", ""});
    put("/etc/cdi/nvidia.yaml",
        "cdiVersion: 0.5.0\nkind: nvidia.com/gpu\ndevices:\n"
        "- {name: 7, containerEdits: {deviceNodes: [{path: /dev/nvidia0}]}}\n"
        "- {name: g1, containerEdits: {deviceNodes: [{path: /dev/nvidia0}]}}\n");
    EXPECT_THAT(device_.reserve({"g0"})->cdi_devices, ElementsAre("nvidia.com/gpu=7"));
    EXPECT_THAT(device_.reserve({"g1"})->cdi_devices, ElementsAre());
    ASSERT_TRUE(device_.set_config(msgpack({{"cdi", false}})));
    EXPECT_THAT(device_.reserve({"g0"})->cdi_devices, ElementsAre());
}

TEST_F(Nvidia, CdiCoverageIsReportedForEachGpuAndFollowsTheFiles) {
    states_with({"", "", "", "error=15"});
    EXPECT_EQ(without_cdi(), "all");
    put_cdi("{name: g1}, {name: all}");
    EXPECT_EQ(without_cdi(), "g0,g2");
    EXPECT_FALSE(first_group().attributes.contains("cdi_missing"));
    put_cdi("{name: g0}, {name: g1}, {name: 2, containerEdits: {deviceNodes: [{path: /dev/nvidia2}]}}");
    EXPECT_EQ(without_cdi(), "none");
    EXPECT_EQ(without_cdi(1), "none") << "a lost GPU must not keep images off the node";
    ASSERT_TRUE(device_.set_config(msgpack({{"cdi", false}})));
    EXPECT_EQ(without_cdi(), "g2");
}

TEST_F(Nvidia, ACdiFileFromBeforeMigCoversOnlyTheWholeGpus) {
    put_cdi("{name: a}, {name: b}");
    say("gpu uuid=a name=X bus=1\ngpu uuid=b name=X bus=2 mig=1\nmig uuid=b1 name=X_MIG gi=1 ci=0\n");
    EXPECT_EQ(states(device_), "hh");
    EXPECT_EQ(without_cdi(0), "none");
    EXPECT_EQ(without_cdi(1), "all");
}

TEST_F(Nvidia, TheOnlyGpuOfANodeTakesTheCdiEntryAll) {
    put_cdi("{name: all, containerEdits: {deviceNodes: [{path: /dev/dxg}]}}");
    states_with({""});
    EXPECT_EQ(without_cdi(), "none");
    EXPECT_THAT(device_.reserve({"g0"})->cdi_devices, ElementsAre("nvidia.com/gpu=all"));
    for (const char* stale : {"deviceNodes: [{path: /dev/nvidia0}, {path: /dev/nvidia1}]",
                              "mounts: [{containerPath: /a, hostPath: /no/such}]"}) {
        put_cdi(fmt::format("{{name: all, containerEdits: {{{}}}}}", stale));
        EXPECT_EQ(states(device_), "h") << stale;
        EXPECT_EQ(without_cdi(), "all") << stale;
    }
    put_cdi("{name: all}");
    states_with({"", ""});
    ASSERT_TRUE(device_.set_config(msgpack({{"ignored_gpu_ids", sdk::Value::List{"g1"}}})));
    EXPECT_EQ(without_cdi(), "all");
    EXPECT_THAT(device_.reserve({"g0"})->cdi_devices, ElementsAre());
}

TEST_F(Nvidia, AnUnhealthyRouteOrAnImexRecoveryDrainsTheGpu) {
    // 154: only the route is unhealthy. 169: only the bandwidth is degraded.
    EXPECT_EQ(
        states_with({"fabric_state=3 fabric_health=154", "fabric_state=3 fabric_health=169", "recovery=5"}),
        "ddd");
    EXPECT_THAT(first_group().devices[0].health_description, HasSubstr("a route is unhealthy"));
    EXPECT_THAT(first_group().devices[2].health_description, HasSubstr("IMEX"));
}

TEST_F(Nvidia, EveryRecoveryActionAndFabricSummaryButTheHealthyOneWithholdsTheGpu) {
    for (int number = 0; number < 12; ++number) {
        EXPECT_EQ(states_with({fmt::format("recovery={}", number)}), number == 0 ? "h" : "d") << number;
        EXPECT_EQ(states_with({fmt::format("fabric_state=3 fabric_summary={}", number)}),
                  number <= 1 ? "h" : "d")
            << number;
    }
    EXPECT_EQ(states_with({"mig=1", "fabric_state=3 fabric_health=170"}), "dh");
}

TEST_F(Nvidia, AMissingCdiMountDrainsTheGpuUntilItReturns) {
    put("/etc/cdi/nvidia.yaml",
        "cdiVersion: 0.5.0\nkind: nvidia.com/gpu\ndevices: [{name: g0}]\n"
        "containerEdits: {mounts: [{containerPath: /s, hostPath: " +
            root_ + "/socket}]}\n");
    EXPECT_EQ(states_with({"", ""}), "dh");
    EXPECT_THAT(first_group().devices[0].health_description, HasSubstr("/socket does not exist"));
    EXPECT_EQ(states_after_restart({{"cdi", false}}), "hh");
    put("/socket", "");
    EXPECT_EQ(states(device_), "hh");
}

TEST_F(Nvidia, CgroupMemoryLimitsNeedTheCdiHook) {
    const auto reserve = [this] { return device_.reserve_share({"GPU-a"}, {0.125, 10240}); };
    EXPECT_FALSE(reserve()->env.contains("NVIDIA_GPU_MEMORY_LIMIT"));
    ASSERT_TRUE(device_.set_config(msgpack({{"cgroup_memory_limits", true}})));
    EXPECT_THAT(reserve().error().message(), HasSubstr("apply-cuda-memory-limits"));
    put("/etc/cdi/nvidia.yaml",
        "cdiVersion: 0.5.0\nkind: nvidia.com/gpu\ndevices: [{name: GPU-a, containerEdits: {hooks: "
        "[{hookName: createRuntime, path: /h, args: [h, apply-cuda-memory-limits]}]}}]\n");
    auto env = reserve().value().env;
    EXPECT_EQ(env["NVIDIA_GPU_MEMORY_REQUEST"], "10240");
    EXPECT_EQ(env["NVIDIA_GPU_MEMORY_LIMIT"], "10240");
}

TEST_F(Nvidia, ADriverThatLiesOrHangsGivesNoGpuAway) {
    say("gpu uuid=a name=X bus=1 mib=99999999999\ngpu uuid=a name=X bus=2\ngpu uuid= name=X bus=3\n");
    const auto groups = device_.fingerprint();
    ASSERT_EQ(groups->front().devices.size(), 1u);
    EXPECT_EQ(groups->front().devices[0].health_description,
              "the driver reports this UUID for more than one GPU");
    EXPECT_EQ(groups->front().sharing.memory_mb, 0);
    const auto watch = std::make_shared<GpuWatch>();
    say("driver hang=1\n");
    EXPECT_EQ(watch->scan(std::chrono::milliseconds(50)).error().message(),
              "the NVIDIA driver has not answered within 50 ms");
    say(kTwoGpus);
    EXPECT_TRUE(watch->scan(std::chrono::minutes(1)));
}

TEST_F(Nvidia, SharesAreHeldToTheirSizeByMpsAlone) {
    EXPECT_EQ(device_.fingerprint()->front().sharing, (sdk::DeviceSharing{0, 81559, false}));
    auto env = device_.reserve_share({"GPU-a"}, {0.125, 10240})->env;
    EXPECT_EQ(env["DROVER_GPU_MEMORY_MB"], "10240");
    EXPECT_FALSE(env.contains("CUDA_MPS_PINNED_DEVICE_MEM_LIMIT"));

    ASSERT_TRUE(device_.set_config(msgpack(
        {{"replicas", 4}, {"shared_gpu_ids", sdk::Value::List{"GPU-a"}}, {"mps_pipe_directory", root_}})));
    const auto groups = device_.fingerprint();
    EXPECT_EQ(groups->front().name, "NVIDIA H100 shared");
    EXPECT_EQ(groups->front().sharing, (sdk::DeviceSharing{4, 81559, true}));
    EXPECT_EQ(groups->back().sharing.replicas, 0);
    EXPECT_EQ(device_.reserve_share({"GPU-a"}, {0.25, 20389}).error().code(), Code::FailedPrecondition);
    ASSERT_TRUE(write_file(root_ + "/control", ""));
    EXPECT_THAT(device_.reserve_share({"GPU-a"}, {0.25, 20389}).error().message(),
                HasSubstr("is not a socket"));
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    (root_ + "/control").copy(address.sun_path, sizeof address.sun_path - 1);
    ASSERT_EQ(::unlink(address.sun_path), 0);
    const UniqueFd control(::socket(AF_UNIX, SOCK_SEQPACKET, 0));
    ASSERT_EQ(::bind(control.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    EXPECT_THAT(device_.reserve_share({"GPU-a"}, {0.25, 20389}).error().message(), HasSubstr("refused"));
    ASSERT_EQ(::listen(control.get(), 8), 0);
    env = device_.reserve_share({"GPU-a"}, {0.25, 20389})->env;
    EXPECT_EQ(env["CUDA_MPS_PINNED_DEVICE_MEM_LIMIT"], "0=20389M");
    EXPECT_EQ(env["CUDA_MPS_ACTIVE_THREAD_PERCENTAGE"], "25");
    ASSERT_TRUE(device_.set_config(msgpack({{"mps_pipe_directory", root_}, {"mps_shm_directory", root_}})));
    EXPECT_THAT(device_.reserve_share({"GPU-a"}, {0.25, 20389}).error().message(),
                HasSubstr("/dev/shm is not"));
    EXPECT_EQ(device_.set_config(msgpack({{"replicas", 0}})).error().message(),
              "replicas: expected 1 to 256, found 0");
}

// Files stand in for the nodes.
TEST_F(Nvidia, AMigInstanceGetsItsGpusNodeAndItsOwnTwo) {
    for (const char* path : {"/dev/nvidia-caps", "/proc/driver/nvidia-caps"})
        ASSERT_TRUE(make_dirs(root_ + path));
    for (const char* path :
         {"/dev/nvidiactl", "/dev/nvidia0", "/dev/nvidia1", "/dev/nvidia-caps/nvidia-cap66",
          "/dev/nvidia-caps/nvidia-cap67", "/dev/nvidia-caps/nvidia-cap12"})
        ASSERT_TRUE(write_file(root_ + path, ""));
    ASSERT_TRUE(write_file(root_ + "/proc/driver/nvidia-caps/mig-minors",
                           "config 1\ngpu0/gi1/access 12\ngpu0/gi7/access 66\ngpu0/gi7/ci0/access 67\n"));
    Gpu gpu;
    gpu.minor = 0;
    gpu.mig = Gpu::Instance{7, 0};
    std::vector<std::string> paths;
    for (const sdk::DeviceNode& node : gpu_nodes({gpu, gpu}, root_)) {
        EXPECT_EQ(node.host_path, root_ + node.task_path);
        paths.push_back(node.task_path);
    }
    EXPECT_EQ(paths,
              (std::vector<std::string>{"/dev/nvidiactl", "/dev/nvidia0", "/dev/nvidia-caps/nvidia-cap66",
                                        "/dev/nvidia-caps/nvidia-cap67"}));
}

}  // namespace
}  // namespace drover::devices
