// SPDX-License-Identifier: Apache-2.0
#include "tls/renewal.h"

#include <gtest/gtest.h>

#include "tls/cluster_ca.h"
#include "tls/expiry.h"

namespace drover::tls {
namespace {

class Renewal : public ::testing::Test {
 protected:
    static constexpr int64_t kLifetime = 8 * kHour;

    // Issues a certificate as a server does whose clock is `ahead_ns` ahead.
    std::shared_ptr<Identity> issue(const Authority& ca, int64_t ahead_ns = 0, int64_t ttl_ns = kLifetime,
                                    ValidFrom from = ValidFrom::Authority) const {
        const auto request = *create_signing_request();
        auto chain = *ca.sign(request.pem, {name_}, unix_now() + ahead_ns, ttl_ns, from);
        if (&ca == &new_ca_) chain += *old_ca_.cross_sign(new_ca_);
        return *Identity::create({ca.pems().pem, chain, request.key_pem});
    }

    std::string name_ = "server.global.nomad";
    const Authority old_ca_ = *create_cluster_ca(), new_ca_ = *create_cluster_ca();
};

TEST_F(Renewal, AClockThatIsAheadIssuesUsableCertificates) {
    const auto next = issue(old_ca_, 720 * kHour);
    EXPECT_TRUE(check_replacement(*issue(old_ca_), *next));
    EXPECT_EQ(usable_ns(*next), kLifetime);
    EXPECT_EQ(expiries(*next->pems()).front().warning_ns, kLifetime / 4);
}

TEST_F(Renewal, ACertificateThatIsNotValidYetCountsAsExpired) {
    const auto future = issue(old_ca_, 2 * kHour, kLifetime, ValidFrom::Issuance);
    EXPECT_EQ(usable_ns(*future), 0);
    EXPECT_FALSE(check_replacement(*issue(old_ca_), *future));
    EXPECT_TRUE(is_better_fallback(*future, *issue(old_ca_)));
}

TEST_F(Renewal, AClockThatIsBehindDoesNotSpoilAGoodCertificate) {
    const auto current = issue(old_ca_);
    EXPECT_FALSE(check_replacement(*current, *issue(old_ca_, -9 * kHour)));
    EXPECT_FALSE(check_replacement(*current, *issue(old_ca_, -7 * kHour)));
    EXPECT_TRUE(check_replacement(*current, *issue(old_ca_, -2 * kHour)));
    EXPECT_TRUE(check_replacement(*current, *issue(old_ca_, 0, kHour)));
    EXPECT_TRUE(check_replacement(*issue(old_ca_, -7 * kHour), *issue(old_ca_, -6 * kHour)));
}

TEST_F(Renewal, OnlyAClientTakesTheTimeFromItsCertificate) {
    constexpr int64_t kClusterTime = -720 * kHour;
    const auto server = issue(old_ca_, kClusterTime), expired = issue(old_ca_, kClusterTime - 9 * kHour);
    const auto foreign = issue(*create_cluster_ca(), kClusterTime);
    name_ = "client.global.nomad";
    const auto client = issue(old_ca_, kClusterTime);
    EXPECT_TRUE(client->check(server->pems()->certificate));
    EXPECT_FALSE(client->check(expired->pems()->certificate));
    EXPECT_FALSE(client->check(foreign->pems()->certificate));
    EXPECT_FALSE(server->check(client->pems()->certificate));
    EXPECT_TRUE(check_replacement(*client, *issue(old_ca_, kClusterTime + kHour)));
    EXPECT_FALSE(check_replacement(*client, *issue(old_ca_, kClusterTime - 9 * kHour)));
}

TEST_F(Renewal, WithoutALeaderOnlyAnUnusableCertificateGoesBackToAnOlderCa) {
    constexpr int64_t kAlmostExpired = 4 * kMinute - kLifetime;
    EXPECT_TRUE(is_better_fallback(*issue(old_ca_), *issue(new_ca_)));
    EXPECT_FALSE(is_better_fallback(*issue(new_ca_, -kHour), *issue(new_ca_)));
    EXPECT_TRUE(is_better_fallback(*issue(new_ca_, kAlmostExpired), *issue(new_ca_)));
    EXPECT_FALSE(is_better_fallback(*issue(new_ca_, kAlmostExpired), *issue(old_ca_)));
    EXPECT_TRUE(is_better_fallback(*issue(new_ca_, -9 * kHour), *issue(old_ca_)));
}

TEST_F(Renewal, SigningLocallyKeepsANewerTrustBundle) {
    auto pems = *issue(old_ca_)->pems();
    pems.ca = new_ca_.pems().pem;
    const auto current = *Identity::create(pems);
    EXPECT_FALSE(is_better_fallback(*current, *issue(old_ca_)));
    EXPECT_TRUE(is_better_fallback(*current, *issue(new_ca_)));
}

}  // namespace
}  // namespace drover::tls
