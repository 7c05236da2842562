// SPDX-License-Identifier: Apache-2.0
#include "ports/reason_codec.h"

#include <gtest/gtest.h>

namespace drover::ports {
namespace {

TEST(ReasonCodec, ANameOverridesTheMessage) {
    for (int number = 1; number <= static_cast<int>(ErrorReason::DifferentCluster); ++number) {
        const auto reason = static_cast<ErrorReason>(number);
        EXPECT_NE(reason_name(reason), "") << number;
        EXPECT_EQ(decode_reason(reason_name(reason), "No cluster leader"), reason) << number;
    }
    EXPECT_EQ(reason_name(ErrorReason::None), "");
    EXPECT_EQ(decode_reason("of-a-later-version", "anything"), ErrorReason::None);
}

TEST(ReasonCodec, TranslatesTheMessagesOfOlderVersions) {
    using enum ErrorReason;
    const std::pair<std::string_view, ErrorReason> cases[] = {
        {"No cluster leader", NoLeader},
        {"leadership was lost", NoLeader},
        {"leader a:4647: the server is shutting down", LeaderUnreachable},
        {"no server reachable (tried a:4647): machine b was removed from the cluster", NoServerReachable},
        {"the server is shutting down", ShuttingDown},
        {"a has reached limits.http_max_conns_per_client (9 open): close or reuse connections", AgentLimit},
        {"this agent has reached its connection limit (9 open): try again later", AgentLimit},
        {"the request ID has expired: the leader recognizes duplicates only of the last 45s", RequestExpired},
        {"Permission denied", PermissionDenied},
        {R"(Permission denied: run "a" belongs to "b". Only `drover job` commands can change it)",
         NotRunOwner},
        {"ACL support disabled", AclDisabled},
        {"ACL bootstrap already done (reset index: 7)", AclBootstrapDone},
        {"cannot find policy a", PolicyNotFound},
        {"cannot find role a", RoleNotFound},
        {"init needs feature level 4: upgrade or remove these servers: a", NeedsFeatureLevel},
        {"Enforcing job modify index 0: job already exists", JobIndexConflict},
        {R"(Task group "a" has 0/1 healthy allocations)", CanariesUnhealthy},
        {"client is not enabled on this agent: specify a node_id", NotAClient},
        {R"(no image has the name or ID "a")", ImageNotFound},
        {"plugin was lost during WaitTask: closed", PluginLost},
        {"machine a was removed from the cluster: run `drover cluster join` with a new token",
         MachineRemoved},
        {"the certificate expired on 2026-01-01T00:00:00Z", CertificateExpired},
        {R"(a and b have states of different clusters in region "global")", DifferentCluster},
        // Another server of this region would not help.
        {R"(region "a" is not responding: b:4647: No cluster leader)", None},
        {"open /a: Permission denied", None},
        {"Failed due to unhealthy allocations", None},
        {"", None},
    };
    for (const auto& [message, reason] : cases) EXPECT_EQ(decode_reason("", message), reason) << message;
}

}  // namespace
}  // namespace drover::ports
