// SPDX-License-Identifier: Apache-2.0
#include "base/ip_address.h"

#include <gtest/gtest.h>

namespace drover {
namespace {

TEST(IpAddress, ParsesBothFamilies) {
    EXPECT_EQ(ip_address_bytes("1.2.3.4"), "\1\2\3\4");
    EXPECT_EQ(ip_address_bytes("::1"), std::string(15, '\0') + '\1');
    EXPECT_TRUE(is_ip_address("0.0.0.0"));
    EXPECT_TRUE(is_ipv4_address("1.2.3.4"));
    EXPECT_FALSE(is_ipv6_address("1.2.3.4"));
    EXPECT_TRUE(is_ipv6_address("::ffff:1.2.3.4"));
    EXPECT_FALSE(is_ipv4_address("::ffff:1.2.3.4"));
}

TEST(IpAddress, RejectsOtherText) {
    for (const char* text : {"", "localhost", "1.2.3", "1.2.3.256", "1.2.3.4:80", "[::1]", "fe80::1%lo"})
        EXPECT_FALSE(is_ip_address(text)) << text;
}

}  // namespace
}  // namespace drover
