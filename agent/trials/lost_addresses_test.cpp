// SPDX-License-Identifier: Apache-2.0
#include "agent/trials/lost_addresses.h"

#include <gtest/gtest.h>

#include "base/clock.h"
#include "model/node_conditions.h"
#include "model/node_faults.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

// Returns the addresses that services should leave after 10.0.0.1 has been gone for so long.
std::string left_after(LostAddresses& addresses, const std::string& offered, int64_t now_ns) {
    model::Node node;
    node.mutable_node_resources()->add_node_networks()->add_addresses()->set_address(offered);
    addresses.update({"10.0.0.1"}, node, now_ns);
    addresses.apply(node);
    EXPECT_EQ(model::conditions_of(node).size(), 1U);
    return (*node.mutable_attributes())[model::kEvacuatedAddresses];
}

TEST(LostAddresses, ServicesLeaveAfterAMinuteWithoutAReturn) {
    LostAddresses addresses;
    EXPECT_EQ(left_after(addresses, "10.0.0.2", 0), "");
    EXPECT_TRUE(addresses.update({}, {}, 50 * kSecond));
    EXPECT_EQ(left_after(addresses, "10.0.0.2", kMinute), "");
    EXPECT_EQ(left_after(addresses, "10.0.0.2", 2 * kMinute), "10.0.0.1");
}

TEST(LostAddresses, ANodeWithoutAUsableAddressMovesNothing) {
    LostAddresses addresses;
    int64_t now_ns = 0;
    for (const char* offered : {"127.0.0.1", "169.254.3.4", "fe80::1", "2001:db8::1"})
        EXPECT_EQ(left_after(addresses, offered, now_ns += kHour), "") << offered;
    EXPECT_EQ(left_after(addresses, "10.0.0.2", now_ns), "10.0.0.1");
}

}  // namespace
}  // namespace drover::agent
