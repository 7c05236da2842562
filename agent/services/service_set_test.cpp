// SPDX-License-Identifier: Apache-2.0
// What services say of themselves in their catalogue, with checks that ask real servers and programs in
// memory.
#include "agent/services/service_set.h"

#include <gtest/gtest.h>

#include <condition_variable>
#include <future>
#include <thread>

#include "base/clock.h"
#include "drover/exec.h"
#include "http/testing/server.h"
#include "ports/exec_session.h"

namespace drover::agent {
namespace {

using http::testing::Peer;
using http::testing::Server;

// Says what it was told to, then exits; with no exit code it goes on until somebody ends it.
class FakeSession final : public ports::ExecSession {
 public:
    FakeSession(boost::asio::io_context& io, std::string output, std::optional<int> code)
        : io_(io), output_(std::move(output)), code_(code) {}
    void read(std::function<void(Result<ports::ExecOutput>)> done) override {
        ports::ExecOutput output{.stdout_bytes = std::exchange(output_, ""), .exit_code = {}};
        if (output.stdout_bytes.empty()) output.exit_code = code_;
        if (output.stdout_bytes.empty() && !code_) return;
        run_on(io_, [done, output] { done(output); });
    }
    void write(ports::ExecInput, std::function<void(Status)> done) override {
        run_on(io_, [done] { done({}); });
    }
    void cancel() override {}

 private:
    boost::asio::io_context& io_;
    std::string output_;
    std::optional<int> code_;
};

class ServiceSetTest : public ::testing::Test, public Catalog {
 protected:
    ServiceSetTest() {
        services.catalogs["nomad"] = std::shared_ptr<Catalog>(std::shared_ptr<void>(), this);
        set = std::make_shared<ServiceSet>(
            strand, services,
            ServiceOwner{.alloc_id = "a1",
                         .alloc_name = "web.app[0]",
                         .exec = [this](const std::string&, const sdk::ExecRequest& request)
                             -> Result<std::unique_ptr<ports::ExecSession>> {
                             if (request.command[0] == "missing")
                                 return make_error(Code::NotFound, "no such program");
                             const std::optional<int> code =
                                 request.command.size() < 2 ? std::nullopt
                                                            : std::optional(std::stoi(request.command[1]));
                             return std::make_unique<FakeSession>(io, "said " + request.command[0], code);
                         },
                         .restart = [this](const std::string& why) { note("restart", why); },
                         .health_changed = [this] { note("health", ""); }});
        thread = std::thread([this] { io.run(); });
    }
    ~ServiceSetTest() override {
        on_strand([this] { set.reset(); });
        work.reset();
        io.stop();
        thread.join();
    }

    // ---- Catalogue: a row is "ADDRESS CHECK=STATUS..."
    void put(std::shared_ptr<const ResolvedService> service, Found found) override {
        std::string text = service->row.address();
        for (const auto& check : service->row.checks())
            text += fmt::format(" {}={}{}{}", check.name(), check.status(),
                                check.output().empty() ? "" : ": ", check.output());
        {
            std::lock_guard lock(mutex);
            tell = std::move(found);
        }
        note(service->row.service_name(), text);
    }
    bool runs(const Check& check) const override { return runs_checks && check.type != Check::Type::Script; }
    void remove(const std::string& id) override { note(id, "removed"); }
    std::shared_ptr<void> hold() override {
        ++holds;
        return {nullptr, [this](void*) { --holds; }};
    }

    void note(const std::string& of, const std::string& what) {
        std::lock_guard lock(mutex);
        notes[of].push_back(what);
        changed.notify_all();
    }
    // Waits until the last thing that is known of it has this text in it.
    bool says(const std::string& of, const std::string& text) {
        std::unique_lock lock(mutex);
        return changed.wait_for(lock, std::chrono::seconds(60), [&] {
            return !notes[of].empty() && notes[of].back().find(text) != std::string::npos;
        }) || (ADD_FAILURE() << (notes[of].empty() ? "nothing" : notes[of].back()), false);
    }
    void on_strand(std::function<void()> job) {
        std::promise<void> done;
        run_on(strand, [&] {
            job();
            done.set_value();
        });
        done.get_future().wait();
    }

    static ResolvedService offer(const std::string& name, std::vector<ResolvedCheck> checks = {}) {
        ResolvedService out;
        out.row.set_id("id-" + name);
        out.row.set_service_name(name);
        out.row.set_address("here");
        out.checks = std::move(checks);
        return out;
    }
    static ResolvedCheck check(Check::Type type, uint16_t port = 0) {
        ResolvedCheck out;
        out.run = {.id = fmt::format("c{}", port),
                   .type = type,
                   .host = "127.0.0.1",
                   .port = port,
                   .interval_ns = kSecond,
                   .timeout_ns = 20 * kSecond,
                   .initial_status = CheckStatus::Critical};
        out.spec.set_name("alive");
        out.spec.set_interval(kSecond);
        out.spec.set_timeout(20 * kSecond);
        return out;
    }
    void begin(std::vector<ResolvedService> offers, ServiceSet::Since since = ServiceSet::Since::Now) {
        on_strand([&] { set->begin(std::move(offers), since); });
    }

    std::mutex mutex;
    std::condition_variable changed;
    std::map<std::string, std::vector<std::string>> notes;
    std::atomic<int> holds = 0;
    bool runs_checks = false;
    boost::asio::io_context io;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work = make_work_guard(io);
    Strand strand = make_strand(io);
    Found tell;
    NodeServices services;
    std::shared_ptr<ServiceSet> set;
    std::thread thread;
};

TEST_F(ServiceSetTest, IsKnownAtOnceAndGoneWithItsTask) {
    begin({offer("plain")});
    EXPECT_TRUE(says("plain", "here"));
    on_strand([this] { set->end(); });
    EXPECT_TRUE(says("id-plain", "removed"));
}

TEST_F(ServiceSetTest, ShowsWhatItsChecksSay) {
    std::atomic<bool> well = true;
    Server server([&](Peer& peer) {
        if (!peer.read_request().empty())
            peer.answer("the disk is full", well ? "200 OK" : "503 Service Unavailable");
    });
    begin({offer("web", {check(Check::Type::Http, server.port())})});
    EXPECT_TRUE(says("web", "alive=passing"));
    EXPECT_EQ(notes["web"].front(), "here alive=critical");
    EXPECT_EQ(services.results.healthy("a1").healthy, 1);
    well = false;
    EXPECT_TRUE(says("web", "alive=critical: the disk is full"));
    const auto shown = services.results.of("a1");
    ASSERT_EQ(shown.by_id_size(), 1);
    EXPECT_EQ(shown.by_id().begin()->second.status(), "failure");
    EXPECT_EQ(shown.by_id().begin()->second.status_code(), 503);
    EXPECT_EQ(services.results.healthy("a1").healthy, 0);
    on_strand([this] { set->end(); });
    EXPECT_EQ(services.results.of("a1").by_id_size(), 0);
}

TEST_F(ServiceSetTest, AScriptSaysItByItsExitCode) {
    auto script = [](std::vector<std::string> command) {
        auto out = check(Check::Type::Script);
        out.run.id = command[0];
        out.spec.set_command(command[0]);
        out.spec.mutable_args()->Assign(command.begin() + 1, command.end());
        return out;
    };
    auto stuck = script({"stuck"});
    stuck.spec.set_timeout(kSecond);
    begin(
        {offer("zero", {script({"good", "0"})}), offer("one", {script({"so-so", "1"})}),
         offer("two", {script({"bad", "2"})}), offer("none", {script({"missing"})}), offer("stuck", {stuck})},
        ServiceSet::Since::Before);
    EXPECT_TRUE(says("zero", "alive=passing"));
    EXPECT_TRUE(says("one", "alive=warning: said so-so"));
    EXPECT_TRUE(says("two", "alive=critical: said bad"));
    EXPECT_TRUE(says("none", "alive=critical: no such program"));
    EXPECT_TRUE(says("stuck", "alive=critical: no end within 1s"));
}

// Nobody must be sent away from a service that was well all the time while the agent began anew.
TEST_F(ServiceSetTest, ARestartOfTheAgentSaysNothingBeforeItKnows) {
    std::promise<void> go;
    auto gone = go.get_future().share();
    Server server([gone](Peer& peer) {
        if (peer.read_request().empty()) return;
        gone.wait();
        peer.answer("fine");
    });
    begin({offer("web", {check(Check::Type::Http, server.port())})}, ServiceSet::Since::Before);
    on_strand([] {});
    EXPECT_EQ(holds, 1);
    EXPECT_TRUE(notes["web"].empty());
    go.set_value();
    EXPECT_TRUE(says("web", "alive=passing"));
    EXPECT_EQ(notes["web"].size(), 1u);
    on_strand([] {});
    EXPECT_EQ(holds, 0);
}

TEST_F(ServiceSetTest, AChangedJobChangesServicesInPlace) {
    Server server([](Peer& peer) { peer.read(); });
    auto kept = offer("kept", {check(Check::Type::Tcp, server.port())});
    begin({kept, offer("dropped")});
    EXPECT_TRUE(says("kept", "alive=passing"));
    kept.row.set_address("there");
    on_strand([&] { set->change({kept, offer("added")}); });
    EXPECT_TRUE(says("added", "here"));
    EXPECT_TRUE(says("id-dropped", "removed"));
    EXPECT_EQ(notes["kept"].back(), "there alive=passing");
}

TEST_F(ServiceSetTest, ATaskWhoseCheckFailsBeginsAnew) {
    auto dead = check(Check::Type::Tcp, 1);
    dead.spec.mutable_check_restart()->set_limit(1);
    begin({offer("web", {dead})});
    EXPECT_TRUE(says("restart", "service \"web\" is critical: "));
}

// As Consul does, whose verdict then counts here too.
TEST_F(ServiceSetTest, ACatalogueMayRunTheChecks) {
    runs_checks = true;
    auto web = check(Check::Type::Tcp, 1);  // nobody listens there, and nobody here asks
    web.spec.mutable_check_restart()->set_limit(1);
    web.spec.set_interval(0);
    begin({offer("web", {web})}, ServiceSet::Since::Before);
    EXPECT_TRUE(says("web", "here alive="));
    EXPECT_EQ(services.results.healthy("a1").healthy, 0);
    tell({.id = web.run.id, .status = CheckStatus::Passing, .time_ns = 1});
    EXPECT_TRUE(says("health", ""));
    EXPECT_EQ(services.results.healthy("a1").healthy, 1);
    EXPECT_TRUE(notes["restart"].empty());
    tell({.id = web.run.id, .status = CheckStatus::Critical, .output = "refused", .time_ns = 2});
    EXPECT_TRUE(says("restart", "service \"web\" is critical: refused"));
}

}  // namespace
}  // namespace drover::agent
