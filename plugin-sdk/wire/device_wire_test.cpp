// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/wire/device_wire.h"

#include <gtest/gtest.h>

#include <cmath>

namespace drover::sdk::wire {
namespace {

TEST(DeviceWire, GroupsComeBackAsTheyWere) {
    const std::vector<DeviceGroup> groups = {
        {.vendor = "acme",
         .type = "gpu",
         .name = "X1",
         .devices = {{.id = "a", .healthy = true, .health_description = "", .pci_bus_id = "0000:03:00.0"},
                     {.id = "b", .healthy = false, .health_description = "too hot", .pci_bus_id = ""}},
         .attributes = {{"memory", {int64_t{81559}, "MiB"}}, {"ecc", {true, ""}}, {"clock", {1.5, "GHz"}}}},
        {.vendor = "acme", .type = "fpga", .name = "F", .devices = {}, .attributes = {}}};
    devicepb::FingerprintResponse message;
    to_proto(groups, &message);
    EXPECT_FALSE(message.device_group(0).devices(1).has_hw_locality());
    EXPECT_EQ(from_proto(message), groups);
}

TEST(DeviceWire, ReservationsComeBackAsTheyWere) {
    DeviceReservation reservation;
    reservation.env = {{"VISIBLE", "a,b"}};
    reservation.mounts.push_back({.task_path = "/lib/x",
                                  .host_path = "/opt/x",
                                  .read_only = true,
                                  .propagation_mode = "",
                                  .selinux_label = "",
                                  .request_name = ""});
    reservation.devices = {{.task_path = "/dev/x", .host_path = "/dev/x0", .cgroup_permissions = "rw"}};
    devicepb::ReserveResponse message;
    to_proto(reservation, &message);
    EXPECT_EQ(from_proto(message), reservation);
    // Nothing at all is still a reservation for a host that expects one.
    to_proto(DeviceReservation{}, &message);
    EXPECT_TRUE(message.has_container_res());
}

TEST(DeviceWire, StatsComeBackAsTheyWere) {
    DeviceStats stats;
    stats.summary = {.value = int64_t{3}, .denominator = 8.0, .unit = "MiB", .description = "used"};
    stats.stats.values = {{"load", {.value = 0.5, .denominator = 1.0, .unit = "", .description = ""}},
                          {"mode", {.value = std::string("P0"), .denominator = {}, .unit = "", .description = ""}},
                          {"ok", {.value = true, .denominator = {}, .unit = "", .description = ""}}};
    stats.stats.nested["ecc"].values["errors"] = {
        .value = int64_t{0}, .denominator = {}, .unit = "", .description = ""};
    stats.timestamp_unix_ns = 1'700'000'000'123'456'789;
    std::vector<DeviceGroupStats> groups(1);
    groups[0].vendor = "acme";
    groups[0].type = "gpu";
    groups[0].name = "X1";
    groups[0].instances["a"] = stats;
    devicepb::StatsResponse message;
    to_proto(groups, &message);
    EXPECT_EQ(message.groups(0).instance_stats().at("a").summary().int_denominator_val().value(), 8);
    EXPECT_EQ(from_proto(message), groups);
    // A sample without a time is thrown away by hosts: it gets one.
    groups[0].instances["a"].timestamp_unix_ns = 0;
    devicepb::StatsResponse timed;
    to_proto(groups, &timed);
    EXPECT_GT(from_proto(timed)[0].instances["a"].timestamp_unix_ns, 1'700'000'000'000'000'000);
}

TEST(DeviceWire, NumbersThatAreNotFiniteAreNotSent) {
    std::vector<DeviceGroupStats> stats(1);
    auto& device = stats[0].instances["a"];
    device.summary = {NAN, 8.0, "W", ""};
    device.stats.values = {{"hot", {HUGE_VAL, {}, "C", ""}}, {"used", {int64_t{3}, 1e30, "", ""}}};
    devicepb::StatsResponse message;
    to_proto(stats, &message);
    const auto& sent = message.groups(0).instance_stats().at("a");
    EXPECT_EQ(sent.summary().ShortDebugString(), "unit: \"W\"");
    ASSERT_EQ(sent.stats().attributes_size(), 1);
    EXPECT_EQ(sent.stats().attributes().at("used").ShortDebugString(), "int_numerator_val { value: 3 }");

    std::vector<DeviceGroup> groups(1);
    groups[0].attributes["clock"] = {NAN, "GHz"};
    devicepb::FingerprintResponse fingerprint;
    to_proto(groups, &fingerprint);
    EXPECT_EQ(fingerprint.device_group(0).attributes_size(), 0);
}

TEST(DeviceWire, NumbersThatAreNotFiniteAreNotAccepted) {
    devicepb::StatsResponse message;
    auto& sent = (*message.add_groups()->mutable_instance_stats())["a"];
    sent.mutable_summary()->mutable_float_numerator_val()->set_value(NAN);
    auto& values = *sent.mutable_stats()->mutable_attributes();
    values["cold"].mutable_float_numerator_val()->set_value(-HUGE_VAL);
    values["load"].mutable_float_numerator_val()->set_value(0.5);
    values["load"].mutable_float_denominator_val()->set_value(NAN);
    const auto read = from_proto(message)[0].instances.at("a");
    EXPECT_EQ(read.summary, StatValue());
    EXPECT_EQ(read.stats.values, (std::map<std::string, StatValue>{{"load", {0.5, {}, "", ""}}}));

    devicepb::FingerprintResponse devices;
    (*devices.add_device_group()->mutable_attributes())["clock"].set_float_val(NAN);
    EXPECT_TRUE(from_proto(devices)[0].attributes.empty());
    driverpb::FingerprintResponse driver;
    (*driver.mutable_attributes())["load"].set_float_val(HUGE_VAL);
    EXPECT_EQ(from_proto(driver).attributes.at("load").text(), "");
    driverpb::TaskStats task;
    task.mutable_agg_resource_usage()->mutable_cpu()->set_percent(NAN);
    task.mutable_agg_resource_usage()->mutable_cpu()->add_measured_fields(driverpb::CPUUsage::PERCENT);
    EXPECT_FALSE(from_proto(task).total.cpu.percent);
}

TEST(DeviceWire, DeepStatsAreCutOff) {
    devicepb::StatsResponse message;
    structspb::StatObject* at = (*message.add_groups()->mutable_instance_stats())["a"].mutable_stats();
    for (int i = 0; i < 90; ++i) at = &(*at->mutable_nested())["x"];
    int depth = 0;
    auto groups = from_proto(message);
    for (const StatObject* each = &groups[0].instances["a"].stats; each->nested.count("x"); ++depth)
        each = &each->nested.at("x");
    EXPECT_EQ(depth, 16);
}

}  // namespace
}  // namespace drover::sdk::wire
