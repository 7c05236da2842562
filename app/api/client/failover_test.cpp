// SPDX-License-Identifier: Apache-2.0
// Tests which requests continue at another server, against scripted servers.
#include <gtest/gtest.h>

#include <atomic>
#include <mutex>

#include "api/client/client.h"
#include "api/client/request_failure.h"
#include "api/client/request_kind.h"
#include "api/client/server_pool.h"
#include "base/strings.h"
#include "http/testing/server.h"

namespace drover::api {
namespace {

using http::testing::Peer;
using Origins = std::vector<std::string>;

class ScriptedAgent {
 public:
    enum class Mode { Responds, Closes, Freezes, HasNoLeader, IsFull, RefusesIdsAsExpired };

    explicit ScriptedAgent(Mode mode = Mode::Responds, bool is_old = false)
        : mode_(mode), is_old_(is_old), server_([this](Peer& peer) { serve(peer); }) {}

    std::string url() const { return server_.url(""); }
    int connections() const { return server_.connections(); }
    // Returns the request ID of each request other than a probe, or "none".
    std::vector<std::string> ids() const {
        const std::lock_guard lock(mutex_);
        return ids_;
    }

 private:
    void serve(Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();) {
            if (frozen_) continue;
            if (request.starts_with("GET /v1/status/servers")) {
                is_old_ ? peer.answer("", "404 Not Found") : peer.answer(R"({"Servers":[],"Time":1})");
                continue;
            }
            const bool has_id = record(request);
            if (mode_ == Mode::Closes) return;
            if (mode_ == Mode::Freezes)
                frozen_ = true;
            else if (mode_ == Mode::HasNoLeader)
                peer.answer("No cluster leader", "500 Error");
            else if (mode_ == Mode::IsFull)
                peer.answer("out of memory", "429 Too Many Requests");
            else if (mode_ == Mode::RefusesIdsAsExpired && has_id)
                peer.answer("the request ID has expired: too old", "500 Error");
            else
                peer.answer("done");
        }
    }
    bool record(const std::string& request) {
        constexpr std::string_view kHeader = "x-drover-request-id: ";
        const size_t at = request.find(kHeader);
        const std::lock_guard lock(mutex_);
        ids_.push_back(at == std::string::npos ? "none" : request.substr(at + kHeader.size(), 36));
        return at != std::string::npos;
    }

    const Mode mode_;
    const bool is_old_;
    std::atomic<bool> frozen_ = false;
    mutable std::mutex mutex_;
    std::vector<std::string> ids_;
    http::testing::Server server_;
};
using Mode = ScriptedAgent::Mode;

Client client_of(const Origins& urls) {
    ClientOptions options;
    options.address = join(urls, ",");
    options.read_timeout_ms = 60'000;
    return std::move(Client::create(options).value());
}

std::string closed_url() {
    return ScriptedAgent().url();
}

bool says_unknown(const Result<HttpReply>& result) {
    return !result && result.error().message().ends_with(kUnknownOutcome);
}

TEST(Failover, AReadContinuesAfterAnyFailureOfItsServer) {
    const ScriptedAgent closes(Mode::Closes), leaderless(Mode::HasNoLeader), frozen(Mode::Freezes), good;
    auto client = client_of({closed_url(), closes.url(), leaderless.url(), frozen.url(), good.url()});
    const auto reply = client.get("/v1/jobs", {{"index", "7"}});
    ASSERT_TRUE(reply) << reply.error().message();
    EXPECT_EQ(client.address(), good.url());
    EXPECT_EQ(frozen.ids().size(), 1U);

    const int before = frozen.connections();
    EXPECT_TRUE(Client::create(client.options())->get("/v1/jobs"));
    EXPECT_EQ(frozen.connections(), before);
}

TEST(Failover, AWriteIsRepeatedWithItsIdAndNeverAtAnOlderServer) {
    const ScriptedAgent closes(Mode::Closes), old(Mode::Responds, true), good;
    auto client = client_of({closes.url(), old.url(), good.url()});
    EXPECT_TRUE(client.put("/v1/job/a/dispatch", "{}"));
    ASSERT_EQ(closes.ids().size(), 1U);
    EXPECT_NE(closes.ids()[0], "none");
    EXPECT_EQ(good.ids(), closes.ids());
    EXPECT_TRUE(old.ids().empty());

    EXPECT_TRUE(client.put("/v1/job/a/dispatch", "{}"));
    EXPECT_NE(good.ids().back(), closes.ids()[0]);
}

TEST(Failover, AWriteThatCouldBeAppliedTwiceIsReportedAsUnknown) {
    const ScriptedAgent closes(Mode::Closes), old(Mode::Closes, true), leaderless(Mode::HasNoLeader), good;
    EXPECT_TRUE(says_unknown(client_of({old.url(), good.url()}).put("/v1/job/a/dispatch", "{}")));
    EXPECT_TRUE(
        says_unknown(client_of({closes.url(), good.url()}).put("/v1/client/allocation/a/signal", "")));
    EXPECT_TRUE(says_unknown(client_of({leaderless.url(), good.url()}).put("/v1/cluster/tokens", "{}")));
    EXPECT_TRUE(says_unknown(client_of({closes.url()}).put("/v1/jobs", "{}")));
    EXPECT_TRUE(good.ids().empty());
}

TEST(Failover, AWriteThatWasNeverSentContinuesAnywhere) {
    const ScriptedAgent old(Mode::Responds, true);
    EXPECT_TRUE(client_of({closed_url(), old.url()}).put("/v1/cluster/tokens", "{}"));
    const auto nowhere = client_of({closed_url(), "http://127.0.0.1:1"}).put("/v1/jobs", "{}");
    ASSERT_FALSE(nowhere);
    EXPECT_TRUE(nowhere.error().message().ends_with("did not respond either: http://127.0.0.1:1"))
        << nowhere.error().message();
}

TEST(Failover, ARefusalIsFinalButProvesNothingAboutAnEarlierAttempt) {
    const ScriptedAgent full(Mode::IsFull), closes(Mode::Closes), good;
    const auto refused = client_of({full.url(), good.url()}).put("/v1/jobs", "{}");
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(), "Unexpected response code: 429 (out of memory)");
    EXPECT_TRUE(says_unknown(client_of({closes.url(), full.url(), good.url()}).put("/v1/jobs", "{}")));
    EXPECT_TRUE(good.ids().empty());
}

TEST(Failover, OnlyAFirstAttemptIsSentAgainWithoutItsExpiredId) {
    const ScriptedAgent skewed(Mode::RefusesIdsAsExpired), closes(Mode::Closes);
    EXPECT_TRUE(client_of({skewed.url(), closes.url()}).put("/v1/jobs", "{}"));
    EXPECT_EQ(skewed.ids().size(), 2U);
    EXPECT_TRUE(says_unknown(client_of({closes.url(), skewed.url()}).put("/v1/jobs", "{}")));
    EXPECT_EQ(skewed.ids().size(), 3U);
}

TEST(Failover, ARequestAboutTheAgentItselfGoesNowhereElse) {
    const ScriptedAgent good;
    auto client = client_of({closed_url(), good.url()});
    EXPECT_TRUE(client.get("/v1/jobs"));
    EXPECT_FALSE(client.put("/v1/agent/shutdown", ""));
    EXPECT_FALSE(client.get("/v1/agent/self"));
    EXPECT_FALSE(client.dial());
    EXPECT_EQ(good.ids().size(), 1U);
    EXPECT_TRUE(client.get("/v1/client/stats", {{"node_id", "n"}}));
    EXPECT_TRUE(client.dial("/v1/client/allocation/a/exec"));
}

TEST(Failover, ClassifiesWritesByTheirRoute) {
    EXPECT_EQ(classify_request("PUT", "/v1/job/a/plan?namespace=b"), RequestKind::Read);
    EXPECT_EQ(classify_request("PUT", "/v1/var/a/plan"), RequestKind::Deduplicated);
    EXPECT_EQ(classify_request("DELETE", "/v1/job/a?global=false"), RequestKind::Deduplicated);
    EXPECT_EQ(classify_request("DELETE", "/v1/job/a?purge=true&global=true"), RequestKind::Unrepeatable);
    EXPECT_EQ(classify_request("DELETE", "/v1/jobs/children"), RequestKind::Unrepeatable);
    EXPECT_EQ(classify_request("PUT", "/v1/acl/token/onetime"), RequestKind::Unrepeatable);
    EXPECT_EQ(classify_request("PUT", "/v1/operator/snapshot"), RequestKind::Unrepeatable);
}

TEST(ServerPool, FollowsTheServersButKeepsTheConfiguredAddress) {
    Origins saved;
    ServerPool pool({.configured = {"https://a:1"},
                     .remembered = {"https://b:1", "http://plain:1"},
                     .learns = true,
                     .on_change = [&](const Origins& origins) { saved = origins; }});
    EXPECT_EQ(pool.origins(), (Origins{"https://b:1", "https://a:1"}));
    pool.record_response("https://a:1", {}, {"https://a:1"});
    EXPECT_EQ(saved, (Origins{"https://a:1", "https://b:1"}));
    pool.record_response("https://b:1", {}, {"https://b:1", "https://c:1", "http://plain:1"});
    pool.record_response("https://c:1", {}, {"https://d:1", "https://c:1"});
    EXPECT_EQ(saved, (Origins{"https://c:1", "https://d:1", "https://a:1"}));
}

TEST(ServerPool, AGivenListGainsNoAddressAndHasOneScheme) {
    ServerPool pool(
        {.configured = {"https://a:1", "https://b:1"}, .remembered = {"https://c:1", "https://b:1"}});
    pool.record_response("https://b:1", {}, {"https://c:1", "https://d:1"});
    EXPECT_EQ(pool.origins(), (Origins{"https://b:1", "https://a:1"}));
    for (const char* list : {"https://a:1,http://b:1", "https://a:1,", "http://a:1,unix:///b", "a,b"})
        EXPECT_FALSE(parse_address_list(list)) << list;
}

}  // namespace
}  // namespace drover::api
