// SPDX-License-Identifier: Apache-2.0
// Templates of agent configurations choose the address that go-sockaddr would.
#include "daemon/address_template.h"

#include <gtest/gtest.h>

namespace drover::daemon {
namespace {

const std::vector<InterfaceAddress> kMachine = {
    {.interface = "eth0", .ip = "10.1.2.3", .prefix = 24, .default_route = true},
    {.interface = "eth0", .ip = "fe80::1", .prefix = 64, .default_route = true},
    {.interface = "lo", .ip = "127.0.0.1", .prefix = 8, .loopback = true},
    {.interface = "eth1", .ip = "8.8.4.4", .prefix = 24},
    {.interface = "wg0", .ip = "192.168.9.1", .prefix = 24}};

std::string expand(const std::string& text) {
    auto out = expand_addresses(text, kMachine);
    return out ? *out : out.error().message();
}

TEST(AddressTemplate, ChoosesAnAddressOfTheMachine) {
    EXPECT_EQ(expand("10.0.0.1"), "10.0.0.1");
    EXPECT_EQ(expand("{{ GetPrivateIP }}"), "10.1.2.3");
    EXPECT_EQ(expand("{{ GetPublicIP }}"), "8.8.4.4");
    EXPECT_EQ(expand("{{ GetPrivateIP }}:5647"), "10.1.2.3:5647");
    EXPECT_EQ(expand("{{GetInterfaceIP \"wg0\"}}"), "192.168.9.1");
    EXPECT_EQ(expand("{{ GetAllInterfaces | include \"network\" \"192.168.8.0/21\" | attr \"address\" }}"),
              "192.168.9.1");
    EXPECT_EQ(expand("{{ GetAllInterfaces | exclude \"name\" \"^(eth0|lo)$\" | include \"flags\" "
                     "\"up|forwardable\" | sort \"address\" | join \"address\" \" \" }}"),
              "8.8.4.4 192.168.9.1");
    EXPECT_EQ(expand("127.0.0.1 {{ GetDefaultInterfaces | include \"type\" \"IPv4\" | attr \"address\" }}"),
              "127.0.0.1 10.1.2.3");
}

TEST(AddressTemplate, SaysWhatIsWrong) {
    EXPECT_EQ(expand("{{ GetInterfaceIP \"eth9\" }}"),
              "{{ GetInterfaceIP \"eth9\" }} matches no address of this machine");
    EXPECT_EQ(expand("{{ GetPrivateIP"), "\"{{ GetPrivateIP\": the template has no closing \"}}\"");
    EXPECT_EQ(expand("{{ GetPrivateIP | reverse }}"), "template: :1: function \"reverse\" not defined");
    EXPECT_EQ(expand("{{ GetMyIP }}"), "template: :1: function \"GetMyIP\" not defined");
}

}  // namespace
}  // namespace drover::daemon
