// SPDX-License-Identifier: Apache-2.0
#include "agent/services/check_runner.h"

#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>
#include <gtest/gtest.h>

#include <future>

#include "base/clock.h"
#include "base/strings.h"
#include "http/testing/server.h"
#include "proto/plugin/health.grpc.pb.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

using http::testing::Authority;
using http::testing::Certificate;
using http::testing::Peer;
using http::testing::Server;

class FakeHealth final : public grpc::health::v1::Health::Service {
 public:
    grpc::Status Check(grpc::ServerContext*, const grpc::health::v1::HealthCheckRequest* request,
                       grpc::health::v1::HealthCheckResponse* response) override {
        EXPECT_EQ(request->service(), "db");
        response->set_status(serving ? grpc::health::v1::HealthCheckResponse::SERVING
                                     : grpc::health::v1::HealthCheckResponse::NOT_SERVING);
        return grpc::Status::OK;
    }
    std::atomic<bool> serving = true;
};

class CheckRunnerTest : public ::testing::Test {
 protected:
    static Check check(Check::Type type, uint16_t port) {
        return {.id = "web",
                .type = type,
                .host = "127.0.0.1",
                .port = port,
                .interval_ns = 20 * kMillisecond,
                .timeout_ns = 10 * kSecond};
    }
    template <class Condition>
    bool run_until(Condition condition) {
        const auto reached = test_support::eventually([&] {
            io_.restart();
            while (!condition())
                if (io_.poll_one() == 0) return false;
            return true;
        });
        EXPECT_TRUE(reached) << "reported: " << join(told_, " | ");
        return reached;
    }
    // "status code output", as each change is told.
    bool wait_for(const std::string& wanted) {
        SCOPED_TRACE(wanted);
        return run_until([&] { return std::find(told_.begin(), told_.end(), wanted) != told_.end(); });
    }

    boost::asio::io_context io_;
    std::vector<std::string> told_;
    std::function<void(const Check&, std::function<void(Result<ScriptEnd>)>)> run_script_;
    std::unique_ptr<CheckRunner> runner_ = std::make_unique<CheckRunner>(
        boost::asio::make_strand(io_),
        CheckRunner::Hooks{[this](const Check& check, auto done) { run_script_(check, std::move(done)); },
                           [this](const CheckResult& result, bool changed) {
                               if (!changed) return;
                               told_.push_back(fmt::format("{} {} {}", check_status_text(result.status),
                                                           result.status_code, result.output));
                           }});
};

TEST_F(CheckRunnerTest, HttpTellsWhatTheServiceAnswers) {
    std::atomic<const char*> status = "204 Fine";
    std::promise<std::string> first;
    std::once_flag once;
    Server server([&](Peer& peer) {
        const std::string asked = peer.read_request();
        std::call_once(once, [&] { first.set_value(asked); });
        peer.answer(status.load()[0] == '2' ? "" : " out of\nmemory ", status.load());
    });
    Check http = check(Check::Type::Http, server.port());
    http.method = "POST";
    http.path = "/health?deep";
    http.headers = {{"Host", "web.example"}, {"X-Probe", "1"}, {"X-Probe", "2"}};
    http.body = "ping";
    runner_->set({http});
    EXPECT_EQ(runner_->results().at(0).time_ns, 0);
    ASSERT_TRUE(wait_for("passing 204 nomad: http ok"));
    const std::string request = first.get_future().get();
    EXPECT_EQ(request.find("POST /health?deep HTTP/1.1\r\n"), 0u) << request;
    for (const char* part : {"Host: web.example\r\n", "X-Probe: 1\r\nX-Probe: 2\r\n", "\r\n\r\nping"})
        EXPECT_NE(request.find(part), std::string::npos) << request;
    status = "503 Service Unavailable";
    ASSERT_TRUE(wait_for("critical 503 out of\nmemory"));
    status = "429 Too Many Requests";
    ASSERT_TRUE(wait_for("warning 429 out of\nmemory"));
    status = "200 OK";
    ASSERT_TRUE(wait_for("passing 200 nomad: http ok"));
    EXPECT_EQ(told_.size(), 4u) << join(told_, " | ");  // changes only
    EXPECT_GT(runner_->results().at(0).time_ns, 0);
}

TEST_F(CheckRunnerTest, AServiceThatNeverAnswersIsCritical) {
    Server silent([](Peer& peer) {
        while (!peer.read().empty()) continue;
    });
    Check http = check(Check::Type::Http, silent.port());
    http.timeout_ns = 30 * kMillisecond;
    runner_->set({http});
    // The first run may time out while it connects, and a new output alone is not reported as a change.
    ASSERT_TRUE(run_until([&] { return runner_->results().at(0).output == "read: i/o timeout"; }));
    ASSERT_EQ(told_.size(), 1U);
    EXPECT_TRUE(told_[0].starts_with("critical 0 ") && told_[0].ends_with("i/o timeout")) << told_[0];
}

TEST_F(CheckRunnerTest, CertificatesAreVerifiedUnlessTheJobSaysOtherwise) {
    const Authority authority("Unknown");
    Server server(
        [](Peer& peer) {
            if (!peer.read_request().empty()) peer.answer("");
        },
        {.tls = authority.issue({"127.0.0.1"})});
    Check http = check(Check::Type::Http, server.port());
    http.tls = true;
    runner_->set({http});
    EXPECT_TRUE(wait_for(fmt::format(
        "critical 0 tls: 127.0.0.1:{}: the certificate was signed by an unknown authority (CN = Unknown)",
        server.port())));
    http.tls_skip_verify = true;
    runner_->set({http});
    EXPECT_TRUE(wait_for("passing 200 nomad: http ok"));
}

TEST_F(CheckRunnerTest, TcpNeedsSomebodyWhoListens) {
    auto server = std::make_unique<Server>([](Peer&) {});
    const uint16_t port = server->port();
    runner_->set({check(Check::Type::Tcp, port)});
    ASSERT_TRUE(wait_for("passing 0 nomad: tcp ok"));
    server.reset();
    EXPECT_TRUE(wait_for(fmt::format("critical 0 dial tcp 127.0.0.1:{}: connect: connection refused", port)));
}

TEST_F(CheckRunnerTest, ScriptsSayItByTheirExitCode) {
    int code = 0;
    run_script_ = [&](const Check& script, const std::function<void(Result<ScriptEnd>)>& done) {
        EXPECT_EQ(script.id, "web");
        if (code > 2) return done(make_error(Code::FailedPrecondition, "the task is gone"));
        done(ScriptEnd{code, fmt::format("code {}\n", code)});
    };
    runner_->set({check(Check::Type::Script, 0)});
    for (const char* status : {"passing 0 code 0", "warning 0 code 1", "critical 0 code 2"}) {
        ASSERT_TRUE(wait_for(status));
        ++code;
    }
}

TEST_F(CheckRunnerTest, AScriptKeepsItsResultWhileTheDriverIsDown) {
    int runs = 0;
    run_script_ = [&](const Check&, const std::function<void(Result<ScriptEnd>)>& done) {
        if (++runs == 1) return done(ScriptEnd{0, "before"});
        if (runs == 2) return done(make_error(Code::Aborted, "the plugin died"));
        if (runs == 3) return done(make_error(Code::Unavailable, "the plugin is not running"));
        done(ScriptEnd{1, "after"});
    };
    runner_->set({check(Check::Type::Script, 0)});
    ASSERT_TRUE(wait_for("warning 0 after"));
    EXPECT_EQ(join(told_, ", "), "passing 0 before, warning 0 after");
}

TEST_F(CheckRunnerTest, GrpcAsksTheHealthService) {
    FakeHealth health;
    const Authority authority;
    const Certificate certificate = authority.issue({"localhost"});
    grpc::SslServerCredentialsOptions tls;
    tls.pem_key_cert_pairs = {{certificate.key_pem, certificate.pem}};
    int plain_port = 0, tls_port = 0;
    auto server = grpc::ServerBuilder()
                      .AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &plain_port)
                      .AddListeningPort("127.0.0.1:0", grpc::SslServerCredentials(tls), &tls_port)
                      .RegisterService(&health)
                      .BuildAndStart();
    ASSERT_NE(server, nullptr);
    Check grpc = check(Check::Type::Grpc, static_cast<uint16_t>(plain_port));
    grpc.grpc_service = "db";
    runner_->set({grpc});
    ASSERT_TRUE(wait_for("passing 0 grpc ok"));
    health.serving = false;
    ASSERT_TRUE(wait_for("critical 0 the service says NOT_SERVING"));

    health.serving = true;
    grpc.port = static_cast<uint16_t>(tls_port);
    grpc.tls = true;
    told_.clear();
    runner_->set({grpc});
    ASSERT_TRUE(run_until([&] { return !told_.empty(); }));
    EXPECT_TRUE(starts_with(told_[0], "critical")) << told_[0];
    grpc.tls_skip_verify = true;
    runner_->set({grpc});
    EXPECT_TRUE(wait_for("passing 0 grpc ok"));
    server->Shutdown(std::chrono::system_clock::now());
}

TEST_F(CheckRunnerTest, AnotherListLeavesAloneWhatIsTheSame) {
    Server server([](Peer&) {});
    Check kept = check(Check::Type::Tcp, server.port()), gone = kept, added = kept;
    gone.id = "gone";
    added.id = "added";
    runner_->set({kept, gone});
    ASSERT_TRUE(run_until([&] { return told_.size() == 2; }));
    runner_->set({kept, added});
    EXPECT_GT(runner_->results().at(0).time_ns, 0);
    EXPECT_EQ(runner_->results().at(1).time_ns, 0);
    ASSERT_TRUE(run_until([&] { return told_.size() == 3; }));
    EXPECT_EQ(runner_->results().at(1).id, "added");
}

TEST_F(CheckRunnerTest, NothingIsToldAfterItsEnd) {
    http::testing::UnresponsiveServer deaf;
    std::function<void(Result<ScriptEnd>)> late;
    run_script_ = [&](const Check&, std::function<void(Result<ScriptEnd>)> done) { late = std::move(done); };
    Check grpc = check(Check::Type::Grpc, deaf.port()), http = check(Check::Type::Http, deaf.port());
    grpc.id = "grpc";
    http.id = "http";
    runner_->set({grpc, http, check(Check::Type::Script, 0)});
    ASSERT_TRUE(run_until([&] { return late != nullptr; }));
    io_.run_for(std::chrono::milliseconds(30));  // so that the others are under way too, mostly
    runner_.reset();
    late(ScriptEnd{});
    io_.restart();
    io_.run();  // returns: nothing keeps it busy any more
    EXPECT_TRUE(told_.empty()) << join(told_, " | ");
}

}  // namespace
}  // namespace drover::agent
