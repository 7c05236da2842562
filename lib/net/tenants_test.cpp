// SPDX-License-Identifier: Apache-2.0
#include "net/tenants.h"

#include <gtest/gtest.h>

namespace drover::net {
namespace {

TEST(Tenants, EachHasItsOwnBridgeUntilThePoolIsUsedUp) {
    std::vector<Attachment> attachments;
    const auto join = [&](const std::string& tenant) -> std::string {
        const auto bridge =
            assign_tenant_bridge({"", "10.8.0.0/22", "", false, false, "", tenant}, attachments);
        if (!bridge) return bridge.error().message();
        attachments.push_back({{*bridge, tenant, "", {}}, {}});
        return bridge->name + " " + bridge->subnet;
    };
    EXPECT_EQ(join("red"), "drover-ns0 10.8.0.0/23");
    EXPECT_EQ(join("blue"), "drover-ns1 10.8.2.0/23");
    EXPECT_EQ(join("blue"), "drover-ns1 10.8.2.0/23");
    EXPECT_TRUE(join("green").starts_with("other namespaces use all of 10.8.0.0/22"));
    attachments.erase(attachments.begin());
    EXPECT_EQ(join("green"), "drover-ns0 10.8.0.0/23");
}

TEST(Tenants, CannotNameTheHostInAnySpelling) {
    for (const char* address : {"127.0.0.1", "127.8.9.1", "0.0.0.0", "::", "::1", "::ffff:127.0.0.1",
                                "169.254.1.1", "::ffff:169.254.1.1", "fe80::1%eth0", "fd00:ec2::254"})
        EXPECT_FALSE(check_tenant_destination(address, "nomad")) << address;
    for (const char* address : {"192.0.2.1", "::ffff:192.0.2.1", "2001:db8::1"})
        EXPECT_TRUE(check_tenant_destination(address, "nomad")) << address;
}

}  // namespace
}  // namespace drover::net
