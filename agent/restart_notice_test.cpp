// SPDX-License-Identifier: Apache-2.0
#include "agent/restart_notice.h"

#include <gtest/gtest.h>

#include "agent/common/identity.h"
#include "base/files.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

// Has no leader for the first call.
class ElectingCluster : public ports::ClusterPort {
 public:
    void call(const google::protobuf::MethodDescriptor& /*method*/,
              std::shared_ptr<const Message> /*request*/, Done done,
              std::shared_ptr<ports::CancelToken> /*cancel*/) override {
        if (++calls == 1) return done(Error(Code::Unavailable, "no leader"));
        done(std::unique_ptr<Message>(std::make_unique<cluster::NodeHeartbeatResponse>()));
    }
    std::atomic<int> calls = 0;
};

TEST(RestartNotice, IsRepeatedDuringAnElection) {
    std::string dir = ::testing::TempDir() + "drover-notice-XXXXXX";
    ASSERT_NE(::mkdtemp(dir.data()), nullptr);
    ASSERT_TRUE(load_identity(dir, "boot"));
    ElectingCluster servers;
    const auto notice = send_restart_notice(servers, dir);
    EXPECT_TRUE(test_support::eventually([&] { return servers.calls == 2; }));
    EXPECT_TRUE(remove_tree(dir));
}

}  // namespace
}  // namespace drover::agent
