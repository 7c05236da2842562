// SPDX-License-Identifier: Apache-2.0
// Tests ConsulCatalog against an in-memory fake of Consul's agent API.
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

    // Formats the services as "ID ADDRESS CHECK=STATUS...", sorted by ID.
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
    std::vector<std::string> puts;  // paths of the PUT requests
    bool up = true;
    // The number of PUT requests until the fake stops responding. The last one is applied but gets no
    // response.
    int puts_left = INT_MAX;
    std::string refused;  // PUT requests that contain this string are rejected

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
            consul::Registration sent;
            ASSERT_TRUE(model::json::decode(body, sent));
            auto& service = (*services.mutable_all())[sent.id()];
            service.set_id(sent.id());
            service.set_service(sent.name());
            service.set_address(sent.address());
            service.set_port(sent.port());
            service.set_enable_tag_override(sent.enable_tag_override());
            *service.mutable_tags() = sent.tags();
            *service.mutable_meta() = sent.meta();
            *service.mutable_weights() = sent.weights();
            for (const auto& check : sent.checks()) {
                const bool known = checks.all().contains(check.check_id());
                auto& kept = (*checks.mutable_all())[check.check_id()];
                kept.set_name(check.name());
                kept.set_service_id(sent.id());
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

    http::testing::Server server_;  // declared last, so that its threads stop first
};

class ConsulCatalogTest : public ::testing::Test {
 protected:
    ConsulCatalogTest() {
        begin();
        thread = std::thread([this] { io.run(); });
    }
    ~ConsulCatalogTest() override {
        work.reset();
        io.stop();
        thread.join();
    }
    // Simulates an agent restart.
    void begin(const ServiceLogins& logins = {}) {
        agentconfig::AgentConfig config;
        config.add_consul()->set_address(consul.address());
        catalog = std::make_shared<ConsulCatalog>(io, *ConsulClient::create(config), "node-1", logins);
    }
    static std::shared_ptr<ResolvedService> make_service(const std::string& id,
                                                         const std::string& address = "1") {
        auto out = std::make_shared<ResolvedService>();
        out->row.set_id(id);
        out->row.set_service_name("web");
        out->row.set_address(address);
        return out;
    }
    static void add_check(ResolvedService& service, Check::Type type,
                          const std::string& status = "critical") {
        ResolvedCheck check;
        check.run = {.id = "run-" + service.row.id(), .type = type, .host = "127.0.0.1", .port = 80};
        check.run.interval_ns = check.run.timeout_ns = kSecond;
        check.spec.set_name(type == Check::Type::Script ? "script" : "http");
        service.checks.push_back(check);
        service.row.add_checks()->set_status(status);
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
    void add_existing(const std::string& id, const std::string& owner) {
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

TEST_F(ConsulCatalogTest, SyncsServicesWithoutRedundantCalls) {
    put(make_service("a"));
    put(make_service("b"));
    EXPECT_TRUE(consul.becomes("a 1, b 1"));
    put(make_service("a", "2"));
    catalog->remove("b");
    EXPECT_TRUE(consul.becomes("a 2"));
    EXPECT_TRUE(settle());
    const auto sent = consul.puts.size();
    put(make_service("a", "2"));
    EXPECT_TRUE(settle());
    EXPECT_EQ(consul.puts.size(), sent);
}

TEST_F(ConsulCatalogTest, RemovesOnlyItsOwnStaleServices) {
    add_existing("left", "node-1");
    add_existing("found", "node-1");
    add_existing("of-another-node", "node-2");
    add_existing("of-somebody", "");
    auto hold = catalog->hold();
    EXPECT_TRUE(settle());
    EXPECT_TRUE(consul.becomes("found 0, left 0, of-another-node 0, of-somebody 0"));
    put(make_service("found"));
    hold.reset();
    EXPECT_TRUE(consul.becomes("found 1, of-another-node 0, of-somebody 0"));
}

TEST_F(ConsulCatalogTest, ConsulRunsChecksAndReceivesScriptResults) {
    auto web = make_service("web"), script = make_service("script");
    add_check(*web, Check::Type::Http);
    add_check(*script, Check::Type::Script, "warning");
    put(web);
    put(script);
    EXPECT_TRUE(consul.becomes("script 1 script=warning, web 1 http=critical"));
    EXPECT_TRUE(settle());
    EXPECT_TRUE(found.empty());  // Consul has not run the check yet
    consul.set_status("critical");
    EXPECT_TRUE(finds("run-web", CheckStatus::Critical));
    consul.set_status("passing");
    EXPECT_TRUE(finds("run-web", CheckStatus::Passing));
    EXPECT_TRUE(consul.becomes("script 1 script=warning, web 1 http=passing"));
    EXPECT_FALSE(found.contains("run-script"));
}

// The passing result in Consul belongs to the task's previous run, so it must not carry over.
TEST_F(ConsulCatalogTest, AReregisteredServiceMustPassAgain) {
    auto web = make_service("web");
    add_check(*web, Check::Type::Http);
    put(web);
    EXPECT_TRUE(consul.becomes("web 1 http=critical"));
    consul.set_status("passing");
    EXPECT_TRUE(finds("run-web", CheckStatus::Passing));
    catalog->remove("web");
    put(web);
    EXPECT_TRUE(consul.becomes("web 1 http=critical"));
}

TEST_F(ConsulCatalogTest, RegistersAgainAfterConsulLosesItsState) {
    auto a = make_service("a");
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
    put(make_service("b"));
    EXPECT_FALSE(catalog->settle(kMillisecond));
    {
        std::lock_guard lock(consul.mutex);
        consul.up = true;
    }
    EXPECT_TRUE(consul.becomes("a 1 http=passing, b 1"));
}

// While Consul is down, this test removes about as many services as a busy node does in an hour.
TEST_F(ConsulCatalogTest, DeregistersAfterAnOutage) {
    put(make_service("first"));
    put(make_service("last"));
    EXPECT_TRUE(consul.becomes("first 1, last 1"));
    {
        std::lock_guard lock(consul.mutex);
        consul.up = false;
    }
    catalog->remove("first");
    for (int i = 0; i < 25'000; ++i) {
        put(make_service(std::to_string(i)));
        catalog->remove(std::to_string(i));
    }
    catalog->remove("last");
    put(make_service("kept"));
    EXPECT_FALSE(catalog->settle(kMillisecond));
    {
        std::lock_guard lock(consul.mutex);
        consul.up = true;
    }
    EXPECT_TRUE(consul.becomes("kept 1"));
}

TEST_F(ConsulCatalogTest, ARejectedServiceDoesNotBlockOthers) {
    consul.refused = "odd";
    put(make_service("a"));
    put(make_service("odd"));
    put(make_service("z"));
    EXPECT_TRUE(consul.becomes("a 1, z 1"));
}

TEST_F(ConsulCatalogTest, ARefusedDeregistrationKeepsItsTokenAndIsRetriedWithTheAgentsToo) {
    const auto dir = "/tmp/drover-catalogue-test-" + new_uuid();
    const auto tokens = std::make_shared<Tokens>(io, dir, Tokens::Issuers());
    const Tokens::Owner owner{"alloc-1", "service/left"};
    client::Token token;
    token.set_issuer("consul/default");
    token.set_secret("service-token");
    tokens->put(owner, ConsulLogins::kUse, token);
    add_existing("left", "node-1");
    consul.refuse("/deregister/");
    begin({.tokens = tokens});
    EXPECT_TRUE(settle());
    EXPECT_TRUE(tokens->find(owner, ConsulLogins::kUse));

    consul.refuse("service-token");
    EXPECT_TRUE(consul.becomes(""));
    EXPECT_TRUE(test_support::eventually([&] { return tokens->secrets().all().empty(); }));
    EXPECT_TRUE(remove_tree(dir));
}

TEST_F(ConsulCatalogTest, AnAgentMayBeKilledAfterAnyCall) {
    constexpr int kCalls = 4;  // deregister, register, update, and remove a check
    for (int calls = 1; calls <= kCalls; ++calls) {
        {
            std::lock_guard lock(consul.mutex);
            consul.services.Clear();
            consul.checks.Clear();
            consul.puts.clear();
        }
        add_existing("left", "node-1");
        begin();
        auto old = make_service("old"), kept = make_service("kept");
        add_check(*kept, Check::Type::Http);
        put(old);
        put(kept);
        EXPECT_TRUE(settle());
        {
            std::lock_guard lock(consul.mutex);
            consul.puts_left = calls;
        }
        catalog->remove("old");
        put(make_service("kept", "2"));
        put(make_service("new"));
        {
            std::unique_lock lock(consul.mutex);
            ASSERT_TRUE(consul.changed.wait_for(lock, kLong, [&] { return consul.puts_left <= 0; }));
            consul.puts_left = INT_MAX;
        }
        begin();
        put(make_service("kept", "2"));
        put(make_service("new"));
        catalog->hold().reset();
        EXPECT_TRUE(consul.becomes("kept 2, new 1")) << calls;
    }
}

}  // namespace
}  // namespace drover::agent
