// SPDX-License-Identifier: Apache-2.0
// Tests which addresses receive the profile's token.
#include "cli/framework/profile.h"

#include <gtest/gtest.h>

#include <atomic>

#include "base/files.h"
#include "http/testing/server.h"

namespace drover::cli {
namespace {

constexpr const char* kServerName = "server.global.nomad";

// An HTTPS agent that reports `others` as its cluster's servers.
class TlsAgent {
 public:
    TlsAgent(const http::testing::Authority& ca, const std::string& name, const std::string& others = "")
        : server_([this, others](http::testing::Peer& peer) { serve(peer, others); },
                  {.unix_socket = "", .tls = ca.issue({name}), .client_ca = ""}) {}

    std::string url() const { return server_.url(""); }
    bool has_seen_token() const { return has_seen_token_; }

 private:
    void serve(http::testing::Peer& peer, const std::string& others) {
        for (std::string request; !(request = peer.read_request()).empty();) {
            if (request.find("secret") != std::string::npos) has_seen_token_ = true;
            peer.answer(fmt::format(R"({{"Servers":[{}],"Time":1}})", others));
        }
    }

    std::atomic<bool> has_seen_token_ = false;
    http::testing::Server server_;
};

class ProfileTest : public ::testing::Test {
 protected:
    void SetUp() override {
        ASSERT_NE(::mkdtemp(directory_.data()), nullptr);
        ::setenv("XDG_CONFIG_HOME", directory_.c_str(), 1);
        ASSERT_TRUE(write_file(directory_ + "/ca.pem", ca_.pem()));
    }
    void TearDown() override {
        ::setenv("XDG_CONFIG_HOME", "/nonexistent", 1);
        EXPECT_TRUE(remove_tree(directory_));
    }
    void connect(const TlsAgent& agent) {
        ASSERT_TRUE(save_profile({agent.url(), directory_ + "/ca.pem", kServerName, "secret"}));
    }
    static bool command_succeeds(const std::string& address = "", bool skip_verify = false) {
        api::ClientOptions options;
        options.address = address;
        options.tls.skip_verify = skip_verify;
        EXPECT_TRUE(apply_profile(options));
        return api::Client::create(options)->get("/v1/jobs").has_value();
    }

    std::string directory_ = ::testing::TempDir() + "drover-profile-XXXXXX";
    const http::testing::Authority ca_, other_ca_{"Other CA"};
};

TEST_F(ProfileTest, LearnsServersButTrustsOnlyThoseOfItsCa) {
    const TlsAgent foreign(other_ca_, kServerName), node(ca_, "client.global.nomad"),
        second(ca_, kServerName);
    {
        const TlsAgent first(ca_, kServerName,
                             fmt::format("{:?},{:?},{:?}", foreign.url(), node.url(), second.url()));
        connect(first);
        EXPECT_TRUE(command_succeeds());
    }
    EXPECT_FALSE(command_succeeds("", true));
    EXPECT_TRUE(command_succeeds());
    EXPECT_TRUE(second.has_seen_token());
    EXPECT_FALSE(foreign.has_seen_token());
    EXPECT_FALSE(node.has_seen_token());
}

TEST_F(ProfileTest, AppliesToAnotherAddressOnlyIfThatIsAServerOfItsCluster) {
    const TlsAgent first(ca_, kServerName), second(ca_, kServerName), foreign(other_ca_, kServerName);
    connect(first);
    EXPECT_FALSE(command_succeeds(foreign.url()));
    EXPECT_TRUE(command_succeeds(foreign.url(), true));
    EXPECT_TRUE(command_succeeds(foreign.url() + "," + second.url()));
    EXPECT_TRUE(second.has_seen_token());
    EXPECT_FALSE(foreign.has_seen_token());
    EXPECT_FALSE(first.has_seen_token());
}

}  // namespace
}  // namespace drover::cli
