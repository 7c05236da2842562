// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/host_stats.h"

#include <gtest/gtest.h>

#include "agent/metrics/usage_reporter.h"
#include "drover/types.h"

namespace drover::agent {
namespace {

TEST(UsageReporter, OneBusySampleEndsAnIdlePeriod) {
    UsageReporter reporter(2000);
    const auto idle_ns = [&](std::optional<int64_t> percent, int64_t now) {
        model::DeviceGroupStats group;
        group.set_type("gpu");
        auto& values = *(*group.mutable_instance_stats())["GPU-0"].mutable_stats()->mutable_attributes();
        if (percent) values["GPU utilization"].set_int_numerator_val(*percent);
        return reporter.sample({group}, now).gpus(0).idle_ns();
    };
    const std::vector<int64_t> found = {idle_ns(0, 10), idle_ns(4, 30), idle_ns(5, 40),
                                        idle_ns(0, 50), idle_ns(0, 60), idle_ns(std::nullopt, 70)};
    EXPECT_EQ(found, (std::vector<int64_t>{0, 20, 0, 0, 10, 0}));
}

TEST(HostStats, ReadsThisMachine) {
    HostStatsProbe probe("/tmp", 2000);
    const auto stats = probe.read();
    ASSERT_TRUE(stats) << stats.error().message();
    EXPECT_GT(stats->memory().total(), 1u << 20);
    EXPECT_LE(stats->memory().used(), stats->memory().total());
    EXPECT_GE(stats->cpu_size(), 1);
    EXPECT_NEAR(stats->cpu(0).user() + stats->cpu(0).system() + stats->cpu(0).idle(), 100,
                60);  // steal is left out
    EXPECT_GT(stats->alloc_dir_stats().size(), 0u);
    EXPECT_GT(stats->uptime(), 0u);
    EXPECT_GT(stats->timestamp(), 0);
    EXPECT_FALSE(HostStatsProbe("/no/such/dir", 1).read());
}

TEST(HostStats, ABusyCoresTicksArePartOfWhatTheSchedulerCounts) {
    model::Node node;
    EXPECT_EQ(core_mhz(node), 0);
    (*node.mutable_attributes())["cpu.frequency"] = "2600";
    (*node.mutable_attributes())["cpu.numcores"] = "4";
    (*node.mutable_attributes())["cpu.totalcompute"] = "6000";  // as client.cpu_total_compute says
    EXPECT_EQ(core_mhz(node), 1500);

    const auto stats = HostStatsProbe("/tmp", core_mhz(node)).read();
    ASSERT_TRUE(stats) << stats.error().message();
    double ticks = 0;
    for (const auto& cpu : stats->cpu()) {
        EXPECT_GT(cpu.total_percent(), 0);
        EXPECT_NEAR(cpu.total_percent(), 100 - cpu.idle(), 0.001);
        EXPECT_NEAR(cpu.total_ticks(), cpu.total_percent() * 15, 0.001);
        ticks += cpu.total_ticks();
    }
    EXPECT_NEAR(stats->cpu_ticks_consumed(), ticks, 0.001);
}

TEST(HostStats, OnlyWhatWasMeasuredIsNamed) {
    sdk::TaskStats stats;
    stats.timestamp_unix_ns = 7;
    stats.total.cpu.percent = 50.0;
    stats.total.memory.rss_bytes = 1000;
    stats.total.pressure.io = sdk::Pressure{7.5, 2};
    const auto usage = to_model(stats, 2000);
    EXPECT_EQ(usage.resource_usage().cpu_stats().total_ticks(), 1000);
    ASSERT_EQ(usage.resource_usage().cpu_stats().measured_size(), 1);
    EXPECT_EQ(usage.resource_usage().memory_stats().measured(0), "RSS");
    EXPECT_EQ(usage.resource_usage().pressure_stats().io().some(), 7.5);
    EXPECT_EQ(usage.resource_usage().pressure_stats().io().full(), 2);
    EXPECT_FALSE(usage.resource_usage().pressure_stats().has_cpu());
    model::ResourceUsage total;
    add_usage(total, usage.resource_usage());
    add_usage(total, usage.resource_usage());
    EXPECT_EQ(total.memory_stats().rss(), 2000u);
    EXPECT_EQ(total.memory_stats().measured_size(), 1);
}

}  // namespace
}  // namespace drover::agent
