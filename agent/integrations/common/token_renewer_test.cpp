// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/token_renewer.h"

#include <gtest/gtest.h>

#include "agent/allocdir/mounts.h"
#include "agent/integrations/common/lease.h"
#include "base/files.h"
#include "base/log.h"
#include "base/uuid.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

// Issues the tokens "t-1", "t-2" and so on, and tracks which are valid.
class FakeIssuer final : public TokenIssuer {
 public:
    void login(const Strand& strand, const Login& login, Done done) const override {
        EXPECT_EQ(login.identity, "who it is");
        client::Token token;
        token.set_issuer("vault/default");
        if (error.code() == Code::Unknown) valid.insert(fmt::format("t-{}", ++count));
        token.set_secret(fmt::format("t-{}", count));
        answer(strand, std::move(token), done);
    }
    void renew(const Strand& strand, const client::Token& token, Done done) const override {
        ++renewals;
        if (!valid.contains(token.secret()))
            return run_on(strand, [done] { done(make_error(Code::PermissionDenied, "permission denied")); });
        answer(strand, token, done);
    }
    void revoke(const Strand& strand, const client::Token& token,
                std::function<void(Status)> done) const override {
        if (error.code() == Code::Unknown) valid.erase(token.secret());
        run_on(strand,
               [done, status = error.code() == Code::Unknown ? Status() : Status(error)] { done(status); });
    }

    Error error;  // if set, every call fails with it
    int64_t lease_ns = kHour;
    mutable std::set<std::string> valid;
    mutable int count = 0, renewals = 0;

 private:
    void answer(const Strand& strand, client::Token token, const Done& done) const {
        token.mutable_lease()->set_since(unix_now());
        token.mutable_lease()->set_length(lease_ns);
        token.mutable_lease()->set_renewable(true);
        token.set_first_length(lease_ns);
        run_on(strand, [done, result = error.code() == Code::Unknown ? Result<client::Token>(token) : error] {
            done(result);
        });
    }
};

class TokenRenewerTest : public testing::Test {
 protected:
    void SetUp() override {
        log::set_level(log::Level::Off);
        ASSERT_TRUE(make_dirs(dir_));
        boot();
    }
    void TearDown() override {
        renewer_.reset();
        ASSERT_TRUE(unmount_below(dir_));
        ASSERT_TRUE(remove_tree(dir_));
    }
    // Simulates an agent restart.
    void boot() {
        renewer_.reset();
        tokens_ = std::make_shared<Tokens>(io_, dir_, Tokens::Issuers{{"vault/default", issuer_}});
        renewer_ = std::make_shared<TokenRenewer>(
            boost::asio::make_strand(io_),
            TokenRenewer::Options{
                .tokens = tokens_,
                .owner = owner_,
                .use = "vault",
                .issuer = "vault/default",
                .prove = [](const TokenRenewer::Identity& done) { done(std::string("who it is")); }},
            TokenRenewer::Callbacks{
                .given = [this](const auto& token) { events_.push_back(token.secret()); },
                .waits = [this](const auto& why) { events_.push_back("waits: " + why); },
                .refused = [this](const Error& why) { events_.push_back("refused: " + why.message()); }});
        renewer_->begin();
    }
    template <class Condition>
    bool until(Condition condition) {
        return test_support::eventually([&] {
            while (!condition())
                if (io_.poll_one() == 0) return false;
            return true;
        });
    }
    bool received(const std::vector<std::string>& all) {
        return until([&] { return events_.size() >= all.size(); }) && events_ == all;
    }

    const std::string dir_ = fmt::format("/tmp/drover-tokens-test-{}", new_uuid());
    const Tokens::Owner owner_{"a1", "web"};
    boost::asio::io_context io_;
    std::shared_ptr<FakeIssuer> issuer_ = std::make_shared<FakeIssuer>();
    std::shared_ptr<Tokens> tokens_;
    std::shared_ptr<TokenRenewer> renewer_;
    std::vector<std::string> events_;
};

TEST_F(TokenRenewerTest, RenewsATokenAndReplacesARevokedOne) {
    ASSERT_TRUE(received({"t-1"}));
    issuer_->lease_ns = 100 * kMillisecond;
    boot();  // the stored token is still valid
    ASSERT_TRUE(received({"t-1", "t-1"}));
    tokens_->put(owner_, "vault", [&] {
        auto token = *tokens_->find(owner_, "vault");
        token.mutable_lease()->set_length(100 * kMillisecond);
        return token;
    }());
    boot();
    ASSERT_TRUE(until([&] { return issuer_->renewals >= 3; }));
    const int last = issuer_->count;
    issuer_->valid.clear();
    ASSERT_TRUE(until(
        [&] { return issuer_->count > last && events_.back() == fmt::format("t-{}", issuer_->count); }));
}

TEST_F(TokenRenewerTest, RetriesAnOutageButNotARejection) {
    issuer_->error = make_error(Code::Unavailable, "sealed");
    boot();
    ASSERT_TRUE(received({"waits: sealed"}));
    issuer_->error = make_error(Code::InvalidArgument, "no such role");
    ASSERT_TRUE(received({"waits: sealed", "refused: no such role"}));
}

TEST_F(TokenRenewerTest, CurrentAndReplacedTokensAreRedactedAfterARestart) {
    ASSERT_TRUE(received({"t-1"}));
    for (const auto* secret : {"first", "second"}) {
        client::Token token;
        token.set_secret(secret);
        tokens_->put(owner_, "consul", token);
    }
    EXPECT_EQ(SecretStore(dir_, "tokens").redactor()->redact("a1", "first second third"),
              "[redacted] [redacted] third");
}

TEST_F(TokenRenewerTest, RevocationSurvivesAnAgentRestart) {
    ASSERT_TRUE(received({"t-1"}));
    renewer_->cancel();
    issuer_->error = make_error(Code::Unavailable, "away");
    tokens_->end(owner_);
    EXPECT_FALSE(tokens_->find(owner_, "vault"));
    io_.poll();
    EXPECT_EQ(issuer_->valid.size(), 1U);
    issuer_->error = {};
    tokens_ = std::make_shared<Tokens>(io_, dir_, Tokens::Issuers{{"vault/default", issuer_}});
    tokens_->end_unknown([](const std::string&) { return true; });
    EXPECT_TRUE(until([&] { return issuer_->valid.empty(); }));
    EXPECT_TRUE(until([&] { return tokens_->secrets().all().empty(); }));
    EXPECT_TRUE(mounts_below(dir_)->empty());
}

TEST_F(TokenRenewerTest, CleansUpAfterACrash) {
    ASSERT_TRUE(received({"t-1"}));
    const auto folder = join_path(dir_, "tokens");
    const auto names = list_dir(folder).value();
    ASSERT_EQ(names.size(), 1U);
    const auto file = join_path(folder, names[0]);

    // A crash during a write keeps the previous record.
    ASSERT_TRUE(write_file(file + ".new", "half a secret", 0600));
    EXPECT_EQ(SecretStore(dir_, "tokens").all().size(), 1U);
    EXPECT_EQ(list_dir(folder).value(), names);

    // Simulate a crash after the last record was removed, but before the tmpfs was unmounted.
    ASSERT_TRUE(remove_tree(file));
    EXPECT_TRUE(SecretStore(dir_, "tokens").all().empty());
    EXPECT_TRUE(mounts_below(dir_)->empty());
}

TEST_F(TokenRenewerTest, AReplacementIsPendingAndDropsOnlyTheLeasesOfThatToken) {
    ASSERT_TRUE(received({"t-1"}));
    tokens_->secrets().change(owner_, [](client::TaskSecrets& record) {
        (*record.mutable_held())["leased"].set_lease_id("db/1");
        (*record.mutable_held())["certificate"].set_text("pem");
    });
    const auto put = [&](const char* use, const char* secret) {
        client::Token token;
        token.set_secret(secret);
        tokens_->put(owner_, use, token);
        return SecretStore(dir_, "tokens").of(owner_);  // reloaded, as after a restart
    };
    EXPECT_TRUE(put("consul", "c-1").pending().empty());
    EXPECT_EQ(put("consul", "c-2").held().size(), 2U);
    const auto record = put("vault", "t-2");
    EXPECT_TRUE(record.pending().contains("vault"));
    EXPECT_TRUE(record.held().contains("certificate"));
    EXPECT_FALSE(record.held().contains("leased"));
}

TEST_F(TokenRenewerTest, ARunningTaskKeepsATokenThatTheIssuerStillAccepts) {
    ASSERT_TRUE(received({"t-1"}));
    auto token = *tokens_->find(owner_, "vault");
    token.mutable_lease()->set_since(1);  // simulates a renewal that was never stored
    tokens_->put(owner_, "vault", token);
    renewer_->resume();
    ASSERT_TRUE(until([&] { return tokens_->find(owner_, "vault")->lease().since() > 1; }));
    EXPECT_EQ(issuer_->count, 1);
}

}  // namespace
}  // namespace drover::agent
