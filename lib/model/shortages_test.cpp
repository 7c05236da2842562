// SPDX-License-Identifier: Apache-2.0
// Each case checks that a writer produces the stored wording, and that the translator recognizes that
// wording.
#include "model/shortages.h"

#include <gtest/gtest.h>

namespace drover::model {
namespace {

ShortageKind kind_of_shortage(const std::string& what, const std::vector<std::string>& found = {}) {
    Shortage shortage;
    shortage.set_what(what);
    for (const auto& one : found) shortage.add_found(one);
    return shortage_kind(shortage);
}

TEST(Shortages, WrittenShortagesHaveTheirKind) {
    const std::tuple<std::string, std::string, ShortageKind> cases[] = {
        {gang_shortage("ring"), "gang ring", ShortageKind::Gang},
        {kRestoreShortage, "snapshot restore", ShortageKind::Restore},
        {kOtherNodeShortage, "another node", ShortageKind::OtherNode},
        {kReservedShortage, "free capacity", ShortageKind::Reserved},
        {driver_shortage("exec"), "driver exec", ShortageKind::Other},
    };
    for (const auto& [written, stored, kind] : cases) {
        EXPECT_EQ(written, stored);
        EXPECT_EQ(kind_of_shortage(written), kind) << written;
    }
    EXPECT_EQ(kind_of_shortage("${attr.kernel.name} = windows"), ShortageKind::Constraint);
    for (const char* what : {"memory", "device gang", "host volume gang ring", "port 80", ""})
        EXPECT_EQ(kind_of_shortage(what), ShortageKind::Other) << what;
}

TEST(Shortages, DriverIsUnhealthyIfItIsOnAnyNode) {
    EXPECT_EQ(unhealthy_driver_text(""), "unhealthy");
    EXPECT_EQ(unhealthy_driver_text("no socket"), "unhealthy: no socket");
    for (const char* description : {"", "no socket"})
        EXPECT_EQ(kind_of_shortage(driver_shortage("oci"), {"not found", unhealthy_driver_text(description)}),
                  ShortageKind::UnhealthyDriver);
    EXPECT_EQ(kind_of_shortage(driver_shortage("oci"), {"not found"}), ShortageKind::Other);
    EXPECT_EQ(kind_of_shortage("CSI volume data", {"unhealthy"}), ShortageKind::Other);
}

TEST(Shortages, ClaimIsUnavailableUnlessItsNodeIsReady) {
    EXPECT_EQ(claimed_volume_text("0123456789", "down"), "claimed on another node, 01234567, which is down");
    for (const char* status : {"down", "disconnected", "ineligible", "purged"})
        EXPECT_TRUE(is_claimed_on_unavailable_node(claimed_volume_text("n1", status))) << status;
    EXPECT_FALSE(is_claimed_on_unavailable_node(claimed_volume_text("n1", "ready")));
    EXPECT_FALSE(is_claimed_on_unavailable_node("not found"));
}

TEST(Shortages, WrittenLabelsHaveTheirKind) {
    const auto property = distinct_property_label("${meta.rack}", "r1", 2);
    const std::tuple<std::string, std::string, LabelKind> cases[] = {
        {kMissingDriversLabel, "missing drivers", LabelKind::MissingDrivers},
        {kDistinctHostsLabel, "distinct_hosts", LabelKind::DistinctHosts},
        {kNoDevicesLabel, "devices: no devices match request", LabelKind::Devices},
        {property, "distinct_property: ${meta.rack}=r1 used by 2 allocs", LabelKind::DistinctProperty},
        {without_property_value(property), "distinct_property: ${meta.rack}", LabelKind::DistinctProperty},
    };
    for (const auto& [written, stored, kind] : cases) {
        EXPECT_EQ(written, stored);
        EXPECT_EQ(label_kind(written), kind) << written;
    }
    for (const char* label : {"memory", "missing devices", "${meta.rack} = r1"})
        EXPECT_EQ(label_kind(label), LabelKind::Other) << label;
}

TEST(Shortages, QuotaMessagesHaveTheirKind) {
    EXPECT_EQ(kQuotaIsReserved, "but reserved for a job ahead in the queue");
    EXPECT_EQ(kExceedsWholeQuota, "; it cannot fit until the quota is raised");
    const std::string head = "cpu of quota team: 500 MHz requested, 400 allowed", used = ", 300 used";
    EXPECT_EQ(quota_shortage_kind(head + used), QuotaShortageKind::Exhausted);
    EXPECT_EQ(quota_shortage_kind(head + " " + std::string(kQuotaIsReserved) + used),
              QuotaShortageKind::Reserved);
    EXPECT_EQ(quota_shortage_kind(head + used + std::string(kExceedsWholeQuota)),
              QuotaShortageKind::NeverFits);
    EXPECT_EQ(without_quota_usage(head + used), head);
}

}  // namespace
}  // namespace drover::model
