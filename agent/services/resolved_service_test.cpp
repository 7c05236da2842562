// SPDX-License-Identifier: Apache-2.0
#include "agent/services/resolved_service.h"

#include <gtest/gtest.h>

#include "base/strings.h"
#include "proto/client/state.pb.h"

namespace drover::agent {
namespace {

class ResolvedServiceTest : public ::testing::Test {
 protected:
    ResolvedServiceTest() {
        alloc.set_id("a1");
        group.set_name("app");
        task.set_name("web");
        (*node.mutable_attributes())["unique.network.ip-address"] = "10.0.0.7";
        auto& shared = *alloc.mutable_allocated_resources()->mutable_shared();
        shared.add_networks()->set_ip("10.0.0.7");
        auto& port = *shared.add_ports();
        port.set_label("http");
        port.set_value(24001);
        port.set_to(80);
        port.set_host_ip("10.0.0.7");
        service.set_name("shop");
        service.set_port_label("http");
        service.set_address_mode("auto");
    }

    Result<ResolvedService> resolve() {
        const Workload of{alloc,
                          group,
                          of_group ? nullptr : &task,
                          node,
                          driver.addr().empty() ? nullptr : &driver,
                          [](std::string_view text) { return replace_all(text, "${NOMAD_DC}", "dc1"); }};
        return resolve_service(service, of);
    }
    std::string address() {
        const auto made = resolve();
        return made ? fmt::format("{}:{}", made->row.address(), made->row.port()) : made.error().message();
    }
    std::string check_address() {
        const auto made = resolve();
        return made ? fmt::format("{}:{}", made->checks[0].run.host, made->checks[0].run.port)
                    : made.error().message();
    }

    model::Allocation alloc;
    model::TaskGroup group;
    model::Task task;
    model::Node node;
    model::Service service;
    client::NetworkOverride driver;
    bool of_group = false;
};

TEST_F(ResolvedServiceTest, AddressFollowsTheAddressMode) {
    EXPECT_EQ(address(), "10.0.0.7:24001");
    service.set_address_mode("alloc");
    EXPECT_NE(address().find("address_mode \"alloc\""), std::string::npos);
    alloc.mutable_network_status()->set_address("172.26.64.3");
    EXPECT_EQ(address(), "172.26.64.3:80");
    service.set_address_mode("driver");
    EXPECT_NE(address().find("address_mode \"driver\""), std::string::npos);
    driver.set_addr("172.17.0.2");
    EXPECT_EQ(address(), "172.17.0.2:80");
    service.set_address_mode("auto");
    EXPECT_EQ(address(), "10.0.0.7:24001");
    driver.set_auto_advertise(true);
    EXPECT_EQ(address(), "172.17.0.2:80");
}

TEST_F(ResolvedServiceTest, TheDriversPortMapAppliesToAPortOfTheGroup) {
    alloc.mutable_allocated_resources()->mutable_shared()->mutable_ports(0)->clear_to();
    service.set_address_mode("driver");
    driver.set_addr("10.1.2.3");
    EXPECT_EQ(address(), "10.1.2.3:24001");
    (*driver.mutable_port_map())["http"] = 80;
    EXPECT_EQ(address(), "10.1.2.3:80");
    (*driver.mutable_port_map())["http"] = 70000;
    EXPECT_EQ(address(), "10.1.2.3:24001");
}

TEST_F(ResolvedServiceTest, ACustomAddressKeepsThePort) {
    service.set_address("shop.example.com");
    EXPECT_EQ(address(), "shop.example.com:24001");
    service.clear_port_label();
    EXPECT_EQ(address(), "shop.example.com:0");
}

TEST_F(ResolvedServiceTest, PortsMayBeNumbersAndMustExist) {
    service.set_port_label("8080");
    EXPECT_EQ(address(), "10.0.0.7:8080");
    for (const char* wrong : {"htpt", "0", "70000", "-1"}) {
        service.set_port_label(wrong);
        EXPECT_EQ(address(),
                  fmt::format("service \"shop\": port \"{}\" is neither a label of a network block nor a "
                              "number from 1 to 65535",
                              wrong));
    }
}

TEST_F(ResolvedServiceTest, SupportsLegacyTaskNetworks) {
    auto& network = *(*alloc.mutable_allocated_resources()->mutable_tasks())["web"].add_networks();
    network.set_ip("10.0.0.9");
    auto& port = *network.add_dynamic_ports();
    port.set_label("db");
    port.set_value(25000);
    service.set_port_label("db");
    EXPECT_EQ(address(), "10.0.0.9:25000");
    of_group = true;
    EXPECT_NE(address().find("\"db\""), std::string::npos);
}

TEST_F(ResolvedServiceTest, ChecksDefaultToTheHostAddress) {
    alloc.mutable_network_status()->set_address("172.26.64.3");
    service.set_address_mode("alloc");
    auto& check = *service.add_checks();
    check.set_type("tcp");
    EXPECT_EQ(check_address(), "10.0.0.7:24001");
    check.set_address_mode("alloc");
    EXPECT_EQ(check_address(), "172.26.64.3:80");
    // A numeric port has no host mapping, so the check uses the allocation's address.
    check.clear_address_mode();
    service.set_port_label("9000");
    EXPECT_EQ(check_address(), "172.26.64.3:9000");
}

TEST_F(ResolvedServiceTest, InterpolatesAllFields) {
    service.set_name("shop-${NOMAD_DC}");
    service.add_tags("in=${NOMAD_DC}");
    (*service.mutable_meta())["place"] = "${NOMAD_DC}";
    auto& check = *service.add_checks();
    check.set_type("http");
    check.set_path("/${NOMAD_DC}/health");
    (*check.mutable_header())["X-From"].add_values("${NOMAD_DC}");
    const auto made = resolve();
    ASSERT_TRUE(made) << made.error().message();
    EXPECT_EQ(made->row.id(), "_nomad-task-a1-web-shop-dc1-http");
    EXPECT_EQ(made->row.service_name(), "shop-dc1");
    EXPECT_EQ(made->row.tags(0), "in=dc1");
    EXPECT_EQ(made->row.meta().at("place"), "dc1");
    EXPECT_EQ(made->checks[0].run.path, "/dc1/health");
    EXPECT_EQ(made->checks[0].run.headers, (http::Headers{{"X-From", "dc1"}}));
    service.set_name("shop.${NOMAD_DC}");
    EXPECT_NE(address().find("its name must be"), std::string::npos);
}

TEST_F(ResolvedServiceTest, CanariesHaveTagsOfTheirOwn) {
    of_group = true;
    service.add_tags("stable");
    service.add_canary_tags("new");
    EXPECT_EQ(resolve()->row.tags(0), "stable");
    alloc.mutable_deployment_status()->set_canary(true);
    EXPECT_EQ(resolve()->row.tags(0), "new");
    EXPECT_EQ(resolve()->row.id(), "_nomad-task-a1-group-app-shop-http");
    service.clear_canary_tags();
    EXPECT_EQ(resolve()->row.tags(0), "stable");
}

}  // namespace
}  // namespace drover::agent
