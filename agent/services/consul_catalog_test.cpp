// SPDX-License-Identifier: Apache-2.0
// The catalogue against an agent of Consul in memory, which does what Consul's API says of services and
// checks.
#include "agent/services/consul_catalog.h"

#include <gtest/gtest.h>

#include <condition_variable>
#include <mutex>
#include <thread>

#include "agent/services/resolved_service.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/uuid.h"
#include "http/testing/server.h"
#include "model/json/json.h"
#include "proto/agent/config.pb.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

constexpr auto kLong = std::chrono::seconds(60);

class FakeConsul {
 public:
    FakeConsul()
        : server_([this](http::testing::Peer& peer) {
              for (std::string request; !(request = peer.read_request()).empty();)
                  if (!answer(peer, request)) return;
          }) {}

    std::string address() const { return fmt::format("127.0.0.1:{}", server_.port()); }

    // "ID ADDRESS CHECK=STATUS...", by id.
    std::string shown() {
        std::string out;
        for (const auto& [id, service] :
             std::map<std::string, consul::Service>(services.all().begin(), services.all().end())) {
            out += fmt::format("{}{} {}", out.empty() ? "" : ", ", id, service.address());
            std::set<std::string> of;
            for (const auto& [name, check] : checks.all())
                if (check.service_id() == id) of.insert(fmt::format(" {}={}", check.name(), check.status()));
            for (const auto& text : of) out += text;
        }
        return out;
    }
    bool becomes(const std::string& wanted) {
        std::unique_lock lock(mutex);
        return changed.wait_for(lock, kLong, [&] { return shown() == wanted; }) ||
               (ADD_FAILURE() << shown(), false);
    }
    void refuse(const std::string& text) {
        const std::lock_guard lock(mutex);
        refused = text;
    }
    void set_status(const std::string& status) {
        std::lock_guard lock(mutex);
        for (auto& [id, check] : *checks.mutable_all()) {
            check.set_status(status);
            check.set_output("asked");
        }
    }

    std::mutex mutex;
    std::condition_variable changed;
    consul::AgentServices services;
    consul::AgentChecks checks;
    std::vector<std::string> puts;  // their paths
    bool up = true;
    int puts_left = INT_MAX;  // before it hangs up: after it has done what it was told
    std::string refused;      // PUT requests that contain this

 private:
    bool answer(http::testing::Peer& peer, const std::string& request) {
        std::lock_guard lock(mutex);
        if (!up || puts_left <= 0) return false;
        const auto verb = request.substr(0, request.find(' '));
        const auto path =
            request.substr(verb.size() + 1, request.find(' ', verb.size() + 1) - verb.size() - 1);
        const auto body = request.substr(request.find("\r\n\r\n") + 4);
        if (path == "/v1/agent/services") return peer.answer(model::json::encode(services)), true;
        if (path == "/v1/agent/checks") return peer.answer(model::json::encode(checks)), true;
        if (verb != "PUT") return peer.answer("", "404 Not Found"), true;
        puts.push_back(path);
        const bool good = refused.empty() || request.find(refused) == std::string::npos;
        if (good) put(path, path.substr(path.rfind('/') + 1), body);
        changed.notify_all();
        if (--puts_left <= 0) return false;
        peer.answer(good ? "" : "Permission denied", good ? "200 OK" : "403 Forbidden");
        return true;
    }
    void put(const std::string& path, const std::string& id, const std::string& body) {
        if (path == "/v1/agent/service/register") {
            consul::Registration told;
            ASSERT_TRUE(model::json::decode(body, told));
            auto& service = (*services.mutable_all())[told.id()];
            service.set_id(told.id());
            service.set_service(told.name());
            service.set_address(told.address());
            service.set_port(told.port());
            service.set_enable_tag_override(told.enable_tag_override());
            *service.mutable_tags() = told.tags();
            *service.mutable_meta() = told.meta();
            *service.mutable_weights() = told.weights();
            for (const auto& check : told.checks()) {
                const bool known = checks.all().contains(check.check_id());
                auto& kept = (*checks.mutable_all())[check.check_id()];
                kept.set_name(check.name());
                kept.set_service_id(told.id());
                if (!known) kept.set_status(check.status().empty() ? "critical" : check.status());
            }
        } else if (path.find("/service/deregister/") != std::string::npos) {
            services.mutable_all()->erase(id);
            const auto before = checks;
            for (const auto& [name, check] : before.all())
                if (check.service_id() == id) checks.mutable_all()->erase(name);
        } else if (path.find("/check/deregister/") != std::string::npos) {
            checks.mutable_all()->erase(id);
        } else {
            consul::CheckUpdate update;
            ASSERT_TRUE(model::json::decode(body, update));
            (*checks.mutable_all())[id].set_status(update.status());
        }
    }

    http::testing::Server server_;  // last: its threads end first
};

class ConsulCatalogueTest : public ::testing::Test {
 protected:
    ConsulCatalogueTest() {
        begin();
        thread = std::thread([this] { io.run(); });
    }
    ~ConsulCatalogueTest() override {
        work.reset();
        io.stop();
        thread.join();
    }
    // A new agent, in the place of one that was killed.
    void begin(const ServiceLogins& logins = {}) {
        agentconfig::AgentConfig config;
        config.add_consul()->set_address(consul.address());
        catalog = std::make_shared<ConsulCatalog>(io, *ConsulClient::create(config), "node-1", logins);
    }
    static std::shared_ptr<ResolvedService> offer(const std::string& id, const std::string& address = "1") {
        auto out = std::make_shared<ResolvedService>();
        out->row.set_id(id);
        out->row.set_service_name("web");
        out->row.set_address(address);
        return out;
    }
    static void add_check(ResolvedService& offer, Check::Type type, const std::string& status = "critical") {
        ResolvedCheck check;
        check.run = {.id = "run-" + offer.row.id(), .type = type, .host = "127.0.0.1", .port = 80};
        check.run.interval_ns = check.run.timeout_ns = kSecond;
        check.spec.set_name(type == Check::Type::Script ? "script" : "http");
        offer.checks.push_back(check);
        offer.row.add_checks()->set_status(status);
    }
    void put(std::shared_ptr<const ResolvedService> service) {
        catalog->put(std::move(service), [this](const CheckResult& result) {
            std::lock_guard lock(consul.mutex);
            found[result.id] = result.status;
            consul.changed.notify_all();
        });
    }
    bool finds(const std::string& id, CheckStatus status) {
        std::unique_lock lock(consul.mutex);
        return consul.changed.wait_for(lock, kLong,
                                       [&] { return found.contains(id) && found[id] == status; });
    }
    bool settle() const { return catalog->settle(60 * kSecond); }
    void add_stranger(const std::string& id, const std::string& owner) {
        std::lock_guard lock(consul.mutex);
        auto& service = (*consul.services.mutable_all())[id];
        service.set_address("0");
        if (!owner.empty()) (*service.mutable_meta())["drover-node"] = owner;
    }

    FakeConsul consul;
    std::map<std::string, CheckStatus> found;
    boost::asio::io_context io;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work = make_work_guard(io);
    std::shared_ptr<ConsulCatalog> catalog;
    std::thread thread;
};

TEST_F(ConsulCatalogueTest, WhatIsOfferedIsThereAndNothingIsToldTwice) {
    put(offer("a"));
    put(offer("b"));
    EXPECT_TRUE(consul.becomes("a 1, b 1"));
    put(offer("a", "2"));
    catalog->remove("b");
    EXPECT_TRUE(consul.becomes("a 2"));
    EXPECT_TRUE(settle());
    const auto told = consul.puts.size();
    put(offer("a", "2"));
    EXPECT_TRUE(settle());
    EXPECT_EQ(consul.puts.size(), told);
}

TEST_F(ConsulCatalogueTest, OnlyWhatAnEarlierLifeOfThisAgentLeftIsRemoved) {
    add_stranger("left", "node-1");
    add_stranger("found", "node-1");
    add_stranger("of-another-node", "node-2");
    add_stranger("of-somebody", "");
    auto hold = catalog->hold();
    EXPECT_TRUE(settle());
    EXPECT_TRUE(consul.becomes("found 0, left 0, of-another-node 0, of-somebody 0"));
    put(offer("found"));
    hold.reset();
    EXPECT_TRUE(consul.becomes("found 1, of-another-node 0, of-somebody 0"));
}

TEST_F(ConsulCatalogueTest, ConsulRunsChecksAndIsToldWhatScriptsSay) {
    auto web = offer("web"), script = offer("script");
    add_check(*web, Check::Type::Http);
    add_check(*script, Check::Type::Script, "warning");
    put(web);
    put(script);
    EXPECT_TRUE(consul.becomes("script 1 script=warning, web 1 http=critical"));
    EXPECT_TRUE(settle());
    EXPECT_TRUE(found.empty());  // it has not asked yet
    consul.set_status("critical");
    EXPECT_TRUE(finds("run-web", CheckStatus::Critical));
    consul.set_status("passing");
    EXPECT_TRUE(finds("run-web", CheckStatus::Passing));
    EXPECT_TRUE(consul.becomes("script 1 script=warning, web 1 http=passing"));
    EXPECT_FALSE(found.contains("run-script"));
}

// What Consul knows is about the task's last life.
TEST_F(ConsulCatalogueTest, AServiceThatHasGoneAndComeAgainHasToPassAnew) {
    auto web = offer("web");
    add_check(*web, Check::Type::Http);
    put(web);
    EXPECT_TRUE(consul.becomes("web 1 http=critical"));
    consul.set_status("passing");
    EXPECT_TRUE(finds("run-web", CheckStatus::Passing));
    catalog->remove("web");
    put(web);
    EXPECT_TRUE(consul.becomes("web 1 http=critical"));
}

TEST_F(ConsulCatalogueTest, AConsulThatWasAwayAndHasForgottenAllIsToldAgain) {
    auto a = offer("a");
    add_check(*a, Check::Type::Http);
    put(a);
    EXPECT_TRUE(consul.becomes("a 1 http=critical"));
    consul.set_status("passing");
    EXPECT_TRUE(finds("run-a", CheckStatus::Passing));
    {
        std::lock_guard lock(consul.mutex);
        consul.up = false;
        consul.services.Clear();
        consul.checks.Clear();
    }
    put(offer("b"));
    EXPECT_FALSE(catalog->settle(kMillisecond));
    {
        std::lock_guard lock(consul.mutex);
        consul.up = true;
    }
    EXPECT_TRUE(consul.becomes("a 1 http=passing, b 1"));
}

// As many as a busy node has in an hour.
TEST_F(ConsulCatalogueTest, WhateverEndsWhileConsulIsAwayIsGoneAfterwards) {
    put(offer("first"));
    put(offer("last"));
    EXPECT_TRUE(consul.becomes("first 1, last 1"));
    {
        std::lock_guard lock(consul.mutex);
        consul.up = false;
    }
    catalog->remove("first");
    for (int i = 0; i < 25'000; ++i) {
        put(offer(std::to_string(i)));
        catalog->remove(std::to_string(i));
    }
    catalog->remove("last");
    put(offer("kept"));
    EXPECT_FALSE(catalog->settle(kMillisecond));
    {
        std::lock_guard lock(consul.mutex);
        consul.up = true;
    }
    EXPECT_TRUE(consul.becomes("kept 1"));
}

TEST_F(ConsulCatalogueTest, OneThatConsulRefusesKeepsNobodyElseOut) {
    consul.refused = "odd";
    put(offer("a"));
    put(offer("odd"));
    put(offer("z"));
    EXPECT_TRUE(consul.becomes("a 1, z 1"));
}

TEST_F(ConsulCatalogueTest, ARefusedDeregistrationKeepsItsTokenAndIsRetriedWithTheAgentsToo) {
    const auto dir = "/tmp/drover-catalogue-test-" + new_uuid();
    const auto tokens = std::make_shared<Tokens>(io, dir, Tokens::Issuers());
    const Tokens::Owner owner{"alloc-1", "service/left"};
    client::Token token;
    token.set_issuer("consul/default");
    token.set_secret("service-token");
    tokens->put(owner, ConsulLogins::kUse, token);
    add_stranger("left", "node-1");
    consul.refuse("/deregister/");
    begin({.tokens = tokens});
    EXPECT_TRUE(settle());
    EXPECT_TRUE(tokens->find(owner, ConsulLogins::kUse));

    consul.refuse("service-token");
    EXPECT_TRUE(consul.becomes(""));
    EXPECT_TRUE(test_support::eventually([&] { return tokens->secrets().all().empty(); }));
    EXPECT_TRUE(remove_tree(dir));
}

TEST_F(ConsulCatalogueTest, AnAgentMayBeKilledAfterAnyCall) {
    constexpr int kCalls = 4;  // one service goes, one comes, one changes, and loses its check
    for (int calls = 1; calls <= kCalls; ++calls) {
        {
            std::lock_guard lock(consul.mutex);
            consul.services.Clear();
            consul.checks.Clear();
            consul.puts.clear();
        }
        add_stranger("left", "node-1");
        begin();
        auto old = offer("old"), kept = offer("kept");
        add_check(*kept, Check::Type::Http);
        put(old);
        put(kept);
        EXPECT_TRUE(settle());
        {
            std::lock_guard lock(consul.mutex);
            consul.puts_left = calls;
        }
        catalog->remove("old");
        put(offer("kept", "2"));
        put(offer("new"));
        {
            std::unique_lock lock(consul.mutex);
            ASSERT_TRUE(consul.changed.wait_for(lock, kLong, [&] { return consul.puts_left <= 0; }));
            consul.puts_left = INT_MAX;
        }
        begin();
        put(offer("kept", "2"));
        put(offer("new"));
        catalog->hold().reset();
        EXPECT_TRUE(consul.becomes("kept 2, new 1")) << calls;
    }
}

}  // namespace
}  // namespace drover::agent
