// SPDX-License-Identifier: Apache-2.0
// Records, namespaces and their removal, with CNI plugins that are scripts: the real ones are in tests/e2e.
#include "agent/network/alloc_network.h"

#include <gtest/gtest.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/files.h"
#include "base/uuid.h"
#include "net/netns.h"
#include "proto/agent/config.pb.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

class AllocNetworkTest : public ::testing::Test {
 protected:
    void SetUp() override {
        if (::geteuid() != 0) GTEST_SKIP() << "network namespaces need root";
        char name[] = "/tmp/drover-net-XXXXXX";
        dir_ = ::mkdtemp(name);
        auto probe = net::make_netns(dir_ + "/probe");
        if (!probe) GTEST_SKIP() << probe.error().message();
        EXPECT_TRUE(net::remove_netns(dir_ + "/probe"));
        ASSERT_TRUE(write_file(dir_ + "/fake",
                               "#!/bin/sh\ncat > /dev/null; cd " + dir_ +
                                   "; echo $CNI_COMMAND >> log; [ ! -e broken ] || exit 1\n"
                                   "[ $CNI_COMMAND = DEL ] || echo '{\"interfaces\":[{\"name\":\"eth0\","
                                   "\"sandbox\":\"x\"}],\"ips\":[{\"interface\":0,\"address\":"
                                   "\"10.1.2.3/8\"}]}'\n",
                               0755));
        ASSERT_TRUE(write_file(dir_ + "/fake.conf", R"({"cniVersion":"0.4.0","name":"own","type":"fake"})"));
        client_.set_state_dir(dir_);
        client_.set_cni_path(dir_);
        client_.set_cni_config_dir(dir_);
        alloc_.set_id(new_uuid());
        alloc_.set_task_group("g");
        auto& group = *alloc_.mutable_job()->add_task_groups();
        group.set_name("g");
        group.add_networks()->set_mode("cni/own");
    }
    void TearDown() override {
        if (dir_.empty()) return;
        net::remove_netns(state() + "/" + alloc_.id()).has_value();
        EXPECT_TRUE(remove_tree(dir_));
    }
    std::string state() const { return dir_ + "/netns"; }
    AllocNetworks networks(const std::string& boot = "b1") const { return AllocNetworks(client_, boot); }
    std::string log() const { return read_file(dir_ + "/log").value_or(""); }

    std::string dir_;
    agentconfig::Client client_;
    model::Allocation alloc_;
};

TEST_F(AllocNetworkTest, IsMadeFoundAgainAndRemoved) {
    ASSERT_TRUE(networks().intend(alloc_, ""));
    EXPECT_TRUE(networks().known(alloc_.id()));
    EXPECT_FALSE(networks().find(alloc_.id()));  // not ready
    auto made = networks().set_up(alloc_, std::nullopt);
    ASSERT_TRUE(made) << made.error().message();
    EXPECT_TRUE(net::is_netns(made->isolation.path));
    EXPECT_EQ(made->address.ipv4, "10.1.2.3");
    EXPECT_EQ(made->isolation.hosts->address, "10.1.2.3");
    auto again = networks().find(alloc_.id());
    ASSERT_TRUE(again);
    EXPECT_EQ(again->isolation, made->isolation);
    EXPECT_FALSE(networks("b2").find(alloc_.id()));  // another boot
    ASSERT_TRUE(networks().remove(alloc_.id()));
    EXPECT_EQ(log(), "ADD\nDEL\n");
    EXPECT_EQ(list_dir(state()).value(), std::vector<std::string>{});
    ASSERT_TRUE(networks().remove(alloc_.id()));
    EXPECT_EQ(log(), "ADD\nDEL\n");
}

TEST_F(AllocNetworkTest, WhatFailsIsRemovedLaterAndTellsWhy) {
    ASSERT_TRUE(write_file(dir_ + "/broken", ""));
    ASSERT_TRUE(networks().intend(alloc_, ""));
    auto failed = networks().set_up(alloc_, std::nullopt);
    ASSERT_FALSE(failed);
    EXPECT_EQ(failed.error().message(),
              "failed to configure networking for alloc: CNI network \"own\": plugin \"fake\": exit code 1");
    EXPECT_FALSE(networks().remove(alloc_.id()));  // a DEL that fails is tried again
    EXPECT_TRUE(networks().known(alloc_.id()));
    ASSERT_EQ(::unlink((dir_ + "/broken").c_str()), 0);
    ASSERT_TRUE(networks().remove(alloc_.id()));
    EXPECT_FALSE(networks().known(alloc_.id()));
}

TEST_F(AllocNetworkTest, APluginMayLeaveAHelperRunning) {
    ASSERT_TRUE(write_file(dir_ + "/fake",
                           "#!/bin/sh\ncat > /dev/null; cd " + dir_ +
                               "; echo $CNI_COMMAND >> log\n"
                               "if [ $CNI_COMMAND = DEL ]; then kill $(cat helper); exit; fi\n"
                               "sleep 600 < /dev/null > /dev/null 2>&1 & echo $! > helper; echo '{}'\n",
                           0755));
    ASSERT_TRUE(networks().intend(alloc_, ""));
    auto made = networks().set_up(alloc_, std::nullopt);
    ASSERT_TRUE(made) << made.error().message();
    auto removed = networks().remove(alloc_.id());
    EXPECT_TRUE(removed) << removed.error().message();
    EXPECT_EQ(log(), "ADD\nDEL\n");
}

TEST_F(AllocNetworkTest, OfADriversMaking) {
    sdk::NetworkIsolation theirs;
    theirs.mode = sdk::NetworkMode::Group;
    theirs.path = dir_ + "/theirs";
    theirs.labels = {{"docker_sandbox_container_id", "0123456789abcdef"}, {"more", "yes"}};
    ASSERT_TRUE(net::make_netns(theirs.path));
    ASSERT_TRUE(networks().intend(alloc_, "docker"));
    auto made = networks().set_up(alloc_, theirs);
    ASSERT_TRUE(made) << made.error().message();
    EXPECT_EQ(made->isolation.path, theirs.path);
    EXPECT_EQ(made->isolation.labels, theirs.labels);
    EXPECT_EQ(made->isolation.hosts->hostname, "0123456789ab");  // docker's name for it
    EXPECT_EQ(networks().made_by_driver(alloc_.id())->isolation, made->isolation);
    ASSERT_TRUE(networks().find(alloc_.id()));
    ASSERT_TRUE(networks().detach(alloc_.id()));
    EXPECT_EQ(log(), "ADD\nDEL\n");
    EXPECT_FALSE(networks().find(alloc_.id()));
    EXPECT_TRUE(networks().made_by_driver(alloc_.id()));  // still to be told
    EXPECT_TRUE(net::is_netns(theirs.path));
    ASSERT_TRUE(networks().remove(alloc_.id()));
    EXPECT_EQ(log(), "ADD\nDEL\n");
    ASSERT_TRUE(net::remove_netns(theirs.path));
    // Without a namespace there is nothing that CNI could work on.
    ASSERT_TRUE(networks().intend(alloc_, "vm"));
    theirs.path.clear();
    ASSERT_TRUE(networks().set_up(alloc_, theirs));
    ASSERT_TRUE(networks().remove(alloc_.id()));
    EXPECT_EQ(log(), "ADD\nDEL\n");
}

TEST_F(AllocNetworkTest, ModesWithoutPluginsAndWithoutTheirs) {
    auto& network = *alloc_.mutable_job()->mutable_task_groups(0)->mutable_networks(0);
    network.set_mode("none");
    ASSERT_TRUE(networks().intend(alloc_, ""));
    auto made = networks().set_up(alloc_, std::nullopt);
    ASSERT_TRUE(made) << made.error().message();
    EXPECT_FALSE(made->isolation.hosts);
    EXPECT_EQ(log(), "");
    ASSERT_TRUE(networks().remove(alloc_.id()));
    network.set_mode("bridge");
    auto bridge = networks().intend(alloc_, "");
    ASSERT_FALSE(bridge);
    EXPECT_EQ(bridge.error().message(),
              "bridge name: expected 1 to 15 letters, digits, '-', '_' or '.', found \"\"");
    network.set_mode("cni/nosuch");
    auto unknown = networks().intend(alloc_, "");
    ASSERT_FALSE(unknown);
    EXPECT_EQ(unknown.error().message(), "no CNI configuration named \"nosuch\" in " + dir_);
    EXPECT_FALSE(networks().known(alloc_.id()));
    for (const char* mode : {"", "host", "driver"}) {
        network.set_mode(mode);
        EXPECT_EQ(isolated_mode(alloc_.job().task_groups(0)), "") << mode;
    }
}

TEST_F(AllocNetworkTest, WhatAnAgentThatWasKilledHasHalfWrittenGoes) {
    ASSERT_TRUE(networks().intend(alloc_, ""));
    ASSERT_TRUE(write_file(state() + "/" + alloc_.id() + ".json.tmp.a1b2C3", "{"));
    EXPECT_TRUE(networks().known(alloc_.id()));
    EXPECT_EQ(list_dir(state()).value(), std::vector<std::string>{alloc_.id() + ".json"});
}

TEST_F(AllocNetworkTest, ABrokenRecordStillLetsGoOfTheNamespace) {
    ASSERT_TRUE(networks().intend(alloc_, ""));
    ASSERT_TRUE(networks().set_up(alloc_, std::nullopt));
    ASSERT_TRUE(write_file(state() + "/" + alloc_.id() + ".json", "{\"version\":"));
    EXPECT_FALSE(networks().find(alloc_.id()));
    ASSERT_TRUE(networks().remove(alloc_.id()));
    EXPECT_EQ(list_dir(state()).value(), std::vector<std::string>{});
}

}  // namespace
}  // namespace drover::agent
