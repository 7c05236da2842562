// SPDX-License-Identifier: Apache-2.0
#include "base/interfaces.h"

#include <gtest/gtest.h>

#include "base/files.h"

namespace drover {
namespace {

constexpr const char* kRoutes =
    "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n"
    "wlan0\t00000000\t0101A8C0\t0003\t0\t0\t600\t00000000\t0\t0\t0\n"
    "eth0\t00000000\t0101A8C0\t0003\t0\t0\t100\t00000000\t0\t0\t0\n"
    "eth1\t0000000A\t00000000\t0001\t0\t0\t0\t000000FF\t0\t0\t0\n";

TEST(Interfaces, PicksDefaultRouteWithLowestMetric) {
    char root[] = "/tmp/drover-interfaces-XXXXXX";
    ASSERT_NE(::mkdtemp(root), nullptr);
    const std::string net = std::string(root) + "/proc/net";
    ASSERT_TRUE(make_dirs(net, 0700));
    EXPECT_EQ(default_interface(root), "");
    const std::string any(32, '0');
    ASSERT_TRUE(write_file(net + "/ipv6_route", any + " 00 " + any + " 00 " + any +
                                                    " ffffffff 1 0 00200200       lo\n" + any + " 00 " + any +
                                                    " 00 " + any + " 00000400 1 0 00000003     eth6\n"));
    EXPECT_EQ(default_interface(root), "eth6");
    ASSERT_TRUE(write_file(net + "/route", kRoutes));
    EXPECT_EQ(default_interface(root), "eth0");
    ASSERT_TRUE(remove_tree(root));
}

}  // namespace
}  // namespace drover
