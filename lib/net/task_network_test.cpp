// SPDX-License-Identifier: Apache-2.0
// Runs against the kernel and iptables, in private namespaces. tests/e2e/bridge_test.py tests the traffic.
#include "net/task_network.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <sys/mount.h>

#include <set>
#include <thread>

#include "base/clock.h"
#include "base/files.h"
#include "base/subprocess.h"
#include "net/bridge.h"
#include "net/host_state.h"
#include "net/links.h"
#include "net/probe.h"
#include "tests/support/privileges.h"

namespace drover::net {
namespace {

std::string shell(const std::string& script) {
    return run_command({"/bin/sh", "-ec", script}, {.timeout_ns = 60 * kSecond}).value().both();
}

class TaskNetworkTest : public ::testing::Test {
 protected:
    void SetUp() override {
        SKIP_UNLESS_PRIVILEGED();
        ASSERT_EQ(::unshare(CLONE_NEWNET | CLONE_NEWNS), 0);
        ASSERT_EQ(::mount("", "/", nullptr, MS_REC | MS_PRIVATE, nullptr), 0);
        ASSERT_EQ(::mount("tmpfs", "/run", "tmpfs", 0, nullptr), 0);
    }
    // Returns the address, or the error message.
    std::string create(const std::string& id, const std::vector<PortMapping>& ports = {},
                       const std::string& mac = "") {
        EXPECT_TRUE(make_dirs("/run/" + id));
        const auto network = create_task_network("/run/" + id, {bridge_, id, mac, ports});
        return network ? network->addresses.ipv4 : network.error().message();
    }
    static std::string leftovers() {
        return shell(
            "iptables-save | sed -n /to-destination/p; ip -o link show type veth; "
            "find /run -name 'veth*' -o -name '10.*' -o -name 'net*'");
    }
    // Returns the operator's rules, and the number of rules that publish ports.
    static std::string exposure(const std::string& iptables = "iptables") {
        return shell(iptables +
                     "-save 2>/dev/null | awk '/^-A NOMAD-ADMIN/; /to-destination/ {n++} END {print n + 0}'");
    }

    Bridge bridge_{"test0", "10.5.0.0/29", "", true, false};
};

TEST_F(TaskNetworkTest, RotatesAddressesUntilTheSubnetIsFull) {
    EXPECT_EQ(create("a"), "10.5.0.2");
    EXPECT_EQ(create("a"), "10.5.0.3");
    for (const char* id : {"b", "c", "d"}) create(id);
    EXPECT_EQ(create("e"), "10.5.0.2");
    EXPECT_TRUE(create("f").starts_with("all addresses of 10.5.0.0/29 are leased"));
    for (const std::string id : {"a", "a", "b", "c", "d", "e"})
        EXPECT_TRUE(remove_task_network("/run/" + id));
    EXPECT_EQ(leftovers(), "");
}

TEST_F(TaskNetworkTest, ConcurrentTasksCannotShareAPort) {
    std::string first;
    std::thread other([&] { first = create("a", {{"", 80, 81}}); });
    const auto second = create("b", {{"127.0.0.1", 80, 81}});
    other.join();
    EXPECT_EQ(
        (std::set<std::string>{first, second}),
        (std::set<std::string>{"10.5.0.2", "host port 80 is in use by a forwarding rule to 10.5.0.2:81"}));
}

TEST_F(TaskNetworkTest, TakesOverThePortOfADeadEndpoint) {
    create("a", {{"", 80, 80}});
    ASSERT_TRUE(delete_link(veth_name("a")));
    create("b", {{"", 80, 80}});
    const std::string destinations = "iptables-save | sed -n 's/.*to-destination //p'";
    EXPECT_EQ(shell(destinations), "10.5.0.3:80\n10.5.0.3:80\n");
    EXPECT_TRUE(remove_task_network("/run/a"));
    EXPECT_EQ(shell(destinations), "10.5.0.3:80\n10.5.0.3:80\n");
}

TEST_F(TaskNetworkTest, CleansUpWithoutHostState) {
    for (const char* damage : {"rm -r /run/drover-net", "truncate -s 9 /run/drover-net/*/*"}) {
        EXPECT_TRUE(create("a \"b\"\nc", {{"", 80, 80}}).starts_with("10.5.0."));
        ASSERT_EQ(shell(damage), "");
        EXPECT_TRUE(remove_task_network("/run/a \"b\"\nc"));
        EXPECT_EQ(leftovers(), "");
    }
}

TEST_F(TaskNetworkTest, RejectsBadInputAndLeavesNothing) {
    EXPECT_EQ(create("a", {{"", 80, 65536}}), "expected a port from 1 to 65535, found 65536");
    EXPECT_EQ(create("a", {{"web", 80, 80}}), "port 80: expected an IP address, found \"web\"");
    EXPECT_TRUE(create("a", {{"fd00::1", 80, 80}}).starts_with("cannot publish port 80"));
    for (const char* mac : {"x", "01:00:00:00:00:01", "02:64:0a:05:00:01"})
        EXPECT_TRUE(create("a", {}, mac).starts_with("mac_address: ")) << mac;
    bridge_.name = "lo";
    EXPECT_TRUE(create("a").starts_with("the interface lo is not a bridge"));
    for (const char* subnet : {"", "10.5.0.0", "10.5.0.0/31", "fd00::/64"}) {
        bridge_.subnet = subnet;
        EXPECT_FALSE(validate(bridge_)) << subnet;
    }
    EXPECT_EQ(leftovers(), "");
}

TEST_F(TaskNetworkTest, RefusesTheSubnetOfAnotherInterface) {
    for (const std::string cidr : {"10.5.9.1/16", "10.5.0.4/32"}) {
        ASSERT_EQ(shell("ip link add lan0 up type bridge; ip address add " + cidr + " dev lan0"), "");
        EXPECT_TRUE(create("a").starts_with("subnet 10.5.0.0/29 overlaps " + cidr + " on lan0"));
        EXPECT_EQ(shell("ip link delete lan0; ip route"), "");
    }
    EXPECT_EQ(create("a"), "10.5.0.2");
}

TEST_F(TaskNetworkTest, MacAddressesAreUnique) {
    create("a", {}, "02:42:00:00:00:aa");
    EXPECT_EQ(shell("nsenter -n/run/a/netns ip link show eth0 | grep -c 02:42:00:00:00:aa"), "1\n");
    EXPECT_EQ(create("b", {}, "02:42:00:00:00:AA"), "mac_address: 02:42:00:00:00:AA is in use by 10.5.0.2");
}

TEST_F(TaskNetworkTest, ANewSubnetReplacesOnlyUnusedOnes) {
    create("a");
    bridge_.subnet = "10.6.0.0/24";
    create("b");
    bridge_.subnet = "10.7.0.0/24";
    create("b");
    EXPECT_EQ(shell("ip route | cut -d' ' -f1"), "10.5.0.0/29\n10.7.0.0/24\n");
}

TEST_F(TaskNetworkTest, TheMtuIsThatOfTheUplinkUnlessItIsSet) {
    const auto mtu = [](const std::string& id) {
        return shell("nsenter -n/run/" + id + "/netns ip link show eth0 | grep -o 'mtu [0-9]*'");
    };
    create("none");
    EXPECT_EQ(mtu("none"), "mtu 1500\n");
    ASSERT_EQ(shell("ip link add out0 mtu 1400 up type bridge; ip route add default dev out0"), "");
    create("link");
    EXPECT_EQ(mtu("link"), "mtu 1400\n");
    ASSERT_EQ(shell("ip route change default dev out0 mtu 1350"), "");
    create("route");
    EXPECT_EQ(mtu("route"), "mtu 1350\n");
    ASSERT_TRUE(create_task_network("/run/route", {bridge_, "route", "", {}, 1300}));
    EXPECT_EQ(mtu("route"), "mtu 1300\n");
}

TEST_F(TaskNetworkTest, LostSysctlsAreRestored) {
    create("a", {{"", 80, 80}});
    const std::string files = "/proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/test0/route_localnet";
    shell("echo 0 | tee " + files);
    EXPECT_TRUE(repair_firewall());
    EXPECT_EQ(shell("cat " + files), "1\n1\n");
}

TEST_F(TaskNetworkTest, DamagedLinksAreRepaired) {
    bridge_.subnet_ipv6 = "fd00:5::/64";
    create("a", {{"", 80, 80}});
    const auto veth = veth_name("a");
    for (const std::string& damage : std::vector<std::string>{
             "ip address flush dev test0", "ip link set test0 down", "ip link delete test0",
             "ip link set " + veth + " nomaster", "ip link set " + veth + " down",
             "ip link set " + veth + " type bridge_slave hairpin off"}) {
        SCOPED_TRACE(damage);
        ASSERT_EQ(shell(damage), "");
        EXPECT_TRUE(repair_firewall());
        EXPECT_EQ(shell("ip -o address show dev test0 up scope global | awk '{print $4}'"),
                  "10.5.0.1/29\nfd00:5::1/64\n");
        EXPECT_EQ(shell("ip -d link show master test0 up | grep -o 'hairpin on'"), "hairpin on\n");
        EXPECT_EQ(shell("until ip address show dev test0 | grep -q fe80; do sleep 0.05; done; "
                        "cat /proc/sys/net/ipv4/conf/test0/route_localnet"),
                  "1\n");
    }
    EXPECT_EQ(repair_links(bridge_, {veth, "gone"}).value().size(), 0u);
}

TEST_F(TaskNetworkTest, AMissingBridgeDoesNotKeepOthersFromBeingCreated) {
    create("a", {{"", 80, 80}});
    ASSERT_EQ(shell("ip link delete test0"), "");
    bridge_ = {"test1", "10.6.0.0/29", "", true, false};
    EXPECT_EQ(create("b"), "10.6.0.2");
    EXPECT_TRUE(has_ports("test0").value_or(false));
}

TEST_F(TaskNetworkTest, AFlushDoesNotOpenAPortThatTheOperatorClosed) {
    bridge_.subnet_ipv6 = "fd00:5::/64";
    create("a", {{"", 80, 80}});
    ASSERT_EQ(shell("exec 2>/dev/null; iptables -A NOMAD-ADMIN -s 10.9.0.2 -j DROP; ip6tables -A NOMAD-ADMIN "
                    "-j DROP"),
              "");
    ASSERT_TRUE(repair_firewall());
    // The last leaves what an older version does when it rebuilds the rules.
    for (const std::string flush :
         {"$p -F; $p -X; $p -t nat -F", "$p -F", "$p -F NOMAD-ADMIN; $p -D DROVER-FORWARD 2"}) {
        SCOPED_TRACE(flush);
        ASSERT_EQ(shell("for p in iptables ip6tables; do " + flush + "; done"), "");
        EXPECT_TRUE(repair_firewall());
        EXPECT_EQ(exposure(), "-A NOMAD-ADMIN -s 10.9.0.2/32 -j DROP\n2\n");
        EXPECT_EQ(exposure("ip6tables"), "-A NOMAD-ADMIN -j DROP\n2\n");
    }

    // A new endpoint restores the rules too, but not those that the operator has deleted.
    ASSERT_EQ(shell("iptables -F NOMAD-ADMIN"), "");
    EXPECT_TRUE(repair_firewall());
    ASSERT_EQ(shell("iptables -F; ip6tables -F"), "");
    EXPECT_EQ(create("b"), "10.5.0.3");
    EXPECT_EQ(exposure(), "2\n");
    EXPECT_EQ(exposure("ip6tables"), "-A NOMAD-ADMIN -j DROP\n2\n");
}

TEST_F(TaskNetworkTest, PortsStayClosedWhileTheOperatorsRulesCannotBeRestored) {
    create("a", {{"", 80, 80}});
    for (const char* flush : {"iptables -F; iptables -X", "iptables -F"}) {
        SCOPED_TRACE(flush);
        ASSERT_EQ(shell("iptables -N OWN; iptables -A OWN -j DROP; iptables -A NOMAD-ADMIN -j OWN"), "");
        ASSERT_TRUE(repair_firewall());
        ASSERT_EQ(shell(flush), "");
        const auto repaired = repair_firewall();
        ASSERT_FALSE(repaired);
        const auto& message = repaired.error().message();
        EXPECT_NE(message.find("OWN"), std::string::npos) << message;
        EXPECT_NE(message.find("`iptables -N NOMAD-ADMIN`"), std::string::npos) << message;
        EXPECT_EQ(create("b", {{"", 81, 81}}), message);
        EXPECT_FALSE(HostState::lock().value().find("b"));
        EXPECT_EQ(exposure(), "0\n");

        ASSERT_EQ(shell("iptables -N NOMAD-ADMIN"), "");
        EXPECT_TRUE(repair_firewall());
        EXPECT_EQ(exposure(), "2\n");
    }
}

TEST_F(TaskNetworkTest, TheOperatorsRulesAreRestoredWithoutEndpoints) {
    create("a");
    ASSERT_EQ(shell("iptables -A NOMAD-ADMIN -j DROP"), "");
    ASSERT_TRUE(repair_firewall());
    ASSERT_TRUE(remove_task_network("/run/a"));
    ASSERT_EQ(shell("iptables -F; iptables -X"), "");
    EXPECT_TRUE(repair_firewall());
    EXPECT_EQ(exposure(), "-A NOMAD-ADMIN -j DROP\n0\n");
}

TEST_F(TaskNetworkTest, Ipv6ForwardingKeepsRouterAdvertisementsOnTheUplink) {
    ASSERT_EQ(shell("ip link add out0 up type bridge"), "");
    bridge_.subnet_ipv6 = "fd00:5::/64";
    EXPECT_EQ(create("a", {{"fd00::1", 80, 80}}), "10.5.0.2");
    EXPECT_EQ(shell("cd /proc/sys/net/ipv6/conf; cat out0/forwarding out0/accept_ra test0/accept_ra"),
              "1\n2\n0\n");
}

TEST_F(TaskNetworkTest, ATrialChangesNothingOnTheHost) {
    bridge_.subnet_ipv6 = "fd00:5::/64";
    bridge_.resolver = "127.0.0.1";
    const std::string host =
        "ip link; iptables-save | sed '/^#/d'; find /run -mindepth 1 ! -name xtables.lock; "
        "cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding";
    const auto before = shell(host);
    const auto tried = try_bridge(bridge_);
    EXPECT_TRUE(tried) << tried.error().message();
    EXPECT_EQ(shell(host), before);
}

TEST_F(TaskNetworkTest, ATrialTellsMissingModulesFromATimeout) {
    ASSERT_EQ(::mount("tmpfs", "/usr/local/sbin", "tmpfs", 0, nullptr), 0);
    const auto fail_with = [&](const std::string& output) {
        EXPECT_TRUE(write_file("/usr/local/sbin/iptables-restore",
                               "#!/bin/sh\necho '" + output + "' >&2; exit 4\n", 0755));
        const auto tried = try_bridge(bridge_);
        return tried ? Error() : tried.error();
    };
    const auto error = fail_with("Extension addrtype revision 0 not supported");
    EXPECT_EQ(error.code(), Code::Unknown);
    for (const char* part : {"addrtype", "kernel-modules-extra"})
        EXPECT_NE(error.message().find(part), std::string::npos) << error.message();
    EXPECT_EQ(fail_with("Another app is currently holding the xtables lock.").code(), Code::DeadlineExceeded);
    EXPECT_EQ(::umount("/usr/local/sbin"), 0);
}

TEST_F(TaskNetworkTest, OnlyDeadNetworksAreRemoved) {
    bridge_.resolver = "127.0.0.1";
    create("a", {{"", 80, 80}});
    EXPECT_TRUE(remove_idle_bridge("test0"));
    EXPECT_TRUE(link_exists("test0"));
    ASSERT_EQ(shell("umount /run/a/netns; rm -r /run/a"), "");
    EXPECT_TRUE(remove_dead_networks());
    EXPECT_EQ(
        shell("iptables-save | sed -n '/DROVER/p; /NOMAD/p'; ip -o link show type bridge; find /run -type f"),
        "");
}

TEST_F(TaskNetworkTest, OtherHostsReachOnlyPublishedPorts) {
    create("a", {{"", 80, 81}});
    // Nothing listens, so a connection that arrives is refused. The DROP rule's counter shows the other.
    EXPECT_EQ(shell(R"(ip netns add peer
ip link add out0 up type veth peer eth0 netns peer
ip address add 10.9.0.1/24 dev out0
ip -n peer address add 10.9.0.2/24 dev eth0
ip -n peer link set eth0 up
ip -n peer route add default via 10.9.0.1
dropped() { iptables -nvL DROVER-FORWARD | awk '/DROP/ {print $1}'; }
LC_ALL=C nsenter -n/run/netns/peer bash -c ': > /dev/tcp/10.9.0.1/80' 2>&1 | grep -om1 refused
dropped
nsenter -n/run/netns/peer bash -c 'echo > /dev/udp/10.5.0.2/81'
until [ $(dropped) = 1 ]; do :; done)"),
              "refused\n0\n");
    // Intact rules are not rebuilt, which would reset their counters.
    EXPECT_TRUE(repair_firewall());
    EXPECT_EQ(shell("iptables -nvL DROVER-FORWARD | awk '/DROP/ {print $1}'"), "1\n");
}

}  // namespace
}  // namespace drover::net
