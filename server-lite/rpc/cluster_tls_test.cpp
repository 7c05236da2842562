// SPDX-License-Identifier: Apache-2.0
// Tests which certificates the RPC port accepts, and the errors that both sides report.
#include "rpc/cluster_tls.h"

#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>

#include "base/log.h"
#include "proto/cluster/enrollment.pb.h"
#include "proto/cluster/restart.pb.h"
#include "rpc/server_channel.h"
#include "server-lite/testing/server_fixture.h"
#include "tls/authority.h"
#include "tls/cluster_ca.h"

namespace drover::server {
namespace {

using testing::TempDir;

tls::Authority authority(const std::string& name) {
    return *tls::Authority::create({.subject = {{"CN", name}}, .days = 1, .domains = {}});
}

class ClusterTlsTest : public ::testing::Test {
 protected:
    // Writes a certificate for `name` and configures the agent to use it.
    void describe(agentconfig::AgentConfig& config, const std::string& name, bool tls = true) {
        const auto own = *ca_.issue(name, {"localhost"}, 1);
        const auto path = dir_.path + "/" + name;
        ASSERT_TRUE(write_file(dir_.path + "/ca", ca_.pems().pem));
        ASSERT_TRUE(write_file(path, own.pem) && write_file(path + "-key", own.key_pem));
        config.mutable_tls()->set_rpc(tls);
        config.mutable_tls()->set_ca_file(dir_.path + "/ca");
        config.mutable_tls()->set_cert_file(path);
        config.mutable_tls()->set_key_file(path + "-key");
    }
    void start(const std::string& name,
               const std::function<void(agentconfig::AgentConfig&)>& configure = nullptr) {
        auto options = testing::options(dir_.path + "/data", [&](auto& config) {
            config.mutable_addresses()->set_rpc("127.0.0.1");
            config.mutable_ports()->set_rpc(0);
            // Expecting peers enables the Raft transport.
            config.mutable_server()->set_bootstrap_expect(3);
            describe(config, name);
            if (configure) configure(config);
        });
        auto tls = ports::ClusterTls::create(*options.config);
        ASSERT_TRUE(tls) << tls.error().message();
        options.tls = *tls;
        server_ = testing::start_threaded(std::move(options));
    }

    // Calls `method` with an empty request and the given credentials.
    grpc::Status call(const std::shared_ptr<grpc::ChannelCredentials>& credentials,
                      const std::string& method) {
        grpc::ChannelArguments arguments;
        arguments.SetSslTargetNameOverride("localhost");
        grpc::GenericStub stub(grpc::CreateCustomChannel(server_->rpc_address(), credentials, arguments));
        grpc::ClientContext context;
        const grpc::Slice nothing;
        grpc::ByteBuffer request(&nothing, 1), response;
        std::promise<grpc::Status> promise;
        stub.UnaryCall(&context, method, grpc::StubOptions(), &request, &response,
                       [&](grpc::Status status) { promise.set_value(std::move(status)); });
        return promise.get_future().get();
    }
    grpc::Status call_as(const tls::Certificate& own, const std::string& method = kLeader) {
        return call(grpc::SslCredentials({ca_.pems().pem, own.key_pem, own.pem}), method);
    }
    grpc::Status call_as(const std::string& name, const std::string& method = kLeader) {
        return call_as(*ca_.issue(name, {"localhost"}, 1), method);
    }

    // Calls the server as an agent would. Returns the error message, or "" on success.
    std::string ask(const std::string& name, bool tls = true) {
        agentconfig::AgentConfig config = *testing::options().config;
        describe(config, name, tls);
        std::promise<std::string> promise;
        ports::ServerChannel(server_->rpc_address(), *ports::ClusterTls::create(config), "global")
            .call(
                ports::cluster_method("Cluster.Leader"), std::make_shared<cluster::StatusRequest>(), 0,
                [&](const auto& answer) { promise.set_value(answer ? "" : answer.error().message()); },
                nullptr);
        return promise.get_future().get();
    }

    static constexpr const char* kLeader = "/drover.cluster.Cluster/Leader";
    static constexpr const char* kRaft = "/drover.raftwire.Peers/Send";
    const TempDir dir_;
    const tls::Authority ca_ = authority("Our CA");
    std::unique_ptr<Server> server_;
};

TEST_F(ClusterTlsTest, ChecksTheCertificatesRoleAndRegion) {
    start("server.global.nomad");
    EXPECT_EQ(ask("client.global.nomad"), "");
    EXPECT_EQ(ask("server.global.nomad"), "");
    EXPECT_EQ(ask("server.eu.nomad"), "");  // other regions' servers forward requests
    const std::string expected = "; expected client.global.nomad or server.global.nomad";
    EXPECT_EQ(ask("client.eu.nomad"),
              "it refuses this agent: the certificate is for client.eu.nomad, localhost" + expected);
    EXPECT_EQ(ask("cli.global.nomad"),
              "it refuses this agent: the certificate is for cli.global.nomad, localhost" + expected);
}

TEST_F(ClusterTlsTest, RefusesUnnamedServerCertificatesOfTheClusterCaOnly) {
    const auto cluster_ca = tls::create_cluster_ca();
    start("server.global.nomad", [&](agentconfig::AgentConfig& config) {
        config.mutable_server()->set_bootstrap_expect(1);
        EXPECT_TRUE(write_file(config.tls().ca_file(), ca_.pems().pem + cluster_ca->pems().pem));
    });
    cluster::ImportCARequest imported;
    imported.set_certificate(cluster_ca->pems().pem);
    imported.set_private_key(cluster_ca->pems().key_pem);
    // Unavailable until the leader has raised the feature level.
    Result<cluster::WriteMeta> stored = Error(Code::Unavailable, "");
    while (!stored && stored.error().code() == Code::Unavailable)
        stored = ports::call_sync<cluster::WriteMeta>(server_->port(), "ClusterCA.Import", imported);
    ASSERT_TRUE(stored);
    const auto unnamed = *cluster_ca->issue("server.global.nomad", {"localhost"}, 1);
    EXPECT_TRUE(call_as(unnamed).ok());

    cluster::CreateJoinTokenRequest token;
    token.set_role("server");
    const auto signing = *tls::create_signing_request();
    cluster::EnrollRequest request;
    request.set_token(
        ports::call_sync<cluster::CreateJoinTokenResponse>(server_->port(), "JoinTokens.Create", token)
            ->token());
    request.set_node_id("aaaaaaaa-0000-4000-8000-000000000000");
    request.set_secret_id(request.node_id());
    request.set_csr(signing.pem);
    const auto issued =
        ports::call_sync<cluster::EnrollResponse>(server_->port(), "Machines.Enroll", request);
    ASSERT_TRUE(issued);
    EXPECT_TRUE(call_as(tls::Certificate{issued->certificate(), signing.key_pem}).ok());
    EXPECT_EQ(call_as(unnamed).error_code(), grpc::StatusCode::UNAUTHENTICATED);
    EXPECT_TRUE(call_as(*cluster_ca->issue("client.global.nomad", {"localhost"}, 1)).ok());
    EXPECT_TRUE(call_as("server.global.nomad").ok());  // from the operator's CA
}

TEST_F(ClusterTlsTest, OnlyLocalServersMayUseRaft) {
    start("server.global.nomad");
    for (const auto& [name, names] : {std::pair{"client.global.nomad", "client.global.nomad, localhost"},
                                      std::pair{"server.eu.nomad", "localhost, server.eu.nomad"}}) {
        const auto refused = call_as(name, kRaft);
        EXPECT_EQ(refused.error_code(), grpc::StatusCode::UNAUTHENTICATED);
        EXPECT_EQ(refused.error_message(),
                  fmt::format("the certificate is for {}; expected server.global.nomad", names));
    }
    EXPECT_NE(call_as("server.global.nomad", kRaft).error_code(), grpc::StatusCode::UNAUTHENTICATED);
}

TEST_F(ClusterTlsTest, OnlyLocalServersMaySchedule) {
    start("server.global.nomad");
    for (const std::string name : {"Dequeue", "Renew", "Submit"})
        for (const auto* caller : {"client.global.nomad", "server.eu.nomad"})
            EXPECT_EQ(call_as(caller, "/drover.cluster.Scheduling/" + name).error_code(),
                      grpc::StatusCode::UNAUTHENTICATED);
}

TEST_F(ClusterTlsTest, OnlyServersMayReadDeploymentProgress) {
    start("server.global.nomad");
    const std::string progress = "/drover.cluster.Rollouts/Progress";
    EXPECT_EQ(call_as("client.global.nomad", progress).error_message(),
              "the certificate is for client.global.nomad, localhost; expected a server certificate");
    EXPECT_NE(call_as("server.eu.nomad", progress).error_code(), grpc::StatusCode::UNAUTHENTICATED);
}

TEST_F(ClusterTlsTest, RejectsUntrustedAndExpiredCertificates) {
    std::vector<std::string> lines;
    std::mutex mutex;
    const int tap = log::add_tap(log::Level::Warn, [&](std::string_view line) {
        const std::lock_guard lock(mutex);
        lines.emplace_back(line);
    });
    start("server.global.nomad");
    const auto expired = call_as(*ca_.issue("client.global.nomad", {"localhost"}, -1));
    EXPECT_EQ(expired.error_message().find("client.global.nomad: the certificate expired on 20"), 0u)
        << expired.error_message();
    const auto foreign = call_as(*authority("Their CA").issue("server.global.nomad", {"localhost"}, 1));
    EXPECT_EQ(foreign.error_message().find("server.global.nomad: the certificate was signed by an unknown "
                                           "authority (CN = Their CA)"),
              0u)
        << foreign.error_message();
    log::remove_tap(tap);
    const auto told = [&](const grpc::Status& refused) {
        return std::any_of(lines.begin(), lines.end(), [&](const std::string& line) {
            return line.find("rejected an RPC peer") != line.npos && line.find("127.0.0.1") != line.npos &&
                   line.find(refused.error_message()) != line.npos;
        });
    };
    EXPECT_TRUE(told(expired) && told(foreign)) << fmt::format("{}", fmt::join(lines, "\n"));
    EXPECT_EQ(ask("client.global.nomad"), "");
}

TEST_F(ClusterTlsTest, ReportsATlsMismatch) {
    start("server.global.nomad");
    EXPECT_EQ(ask("client.global.nomad", false),
              "it refuses this agent: the call was made without TLS, which this server requires (tls.rpc)");
    EXPECT_FALSE(call(grpc::InsecureChannelCredentials(), kRaft).ok());
    server_.reset();
    start("server.global.nomad", [](auto& config) { config.clear_tls(); });
    EXPECT_EQ(ask("client.global.nomad", false), "");
    EXPECT_EQ(ask("client.global.nomad").find("TLS handshake failed (is tls.rpc true there too?): "), 0u)
        << ask("client.global.nomad");
}

TEST_F(ClusterTlsTest, UpgradeModeAcceptsTlsAndPlaintext) {
    start("server.global.nomad", [](auto& config) {
        config.mutable_tls()->set_rpc(false);
        config.mutable_tls()->set_rpc_upgrade_mode(true);
    });
    EXPECT_EQ(ask("client.global.nomad", false), "");
    EXPECT_EQ(ask("client.global.nomad"), "");
    EXPECT_EQ(call_as("client.global.nomad", kRaft).error_code(), grpc::StatusCode::UNAUTHENTICATED);
}

TEST_F(ClusterTlsTest, RejectsAServerWithAClientCertificate) {
    start("client.global.nomad");
    EXPECT_EQ(ask("client.global.nomad"),
              "the certificate is for client.global.nomad, localhost; expected server.global.nomad");
}

TEST_F(ClusterTlsTest, WarnsOfAnExposedPlaintextPort) {
    std::vector<std::string> lines;
    std::mutex mutex;
    const int tap = log::add_tap(log::Level::Warn, [&](std::string_view line) {
        const std::lock_guard lock(mutex);
        if (line.find("accepts calls without TLS") != line.npos) lines.emplace_back(line);
    });
    start("server.global.nomad", [](auto& config) { config.clear_tls(); });
    server_.reset();
    EXPECT_EQ(lines.size(), 0u) << "only this machine reaches it";
    for (const bool tls : {false, true}) {
        start("server.global.nomad", [&](auto& config) {
            config.mutable_addresses()->set_rpc("0.0.0.0");
            if (!tls) config.clear_tls();
        });
        server_.reset();
        EXPECT_EQ(lines.size(), 1u);
    }
    log::remove_tap(tap);
}

// The listener must also serve services that are declared outside cluster.proto.
TEST_F(ClusterTlsTest, ServesAllClusterServices) {
    start("server.global.nomad");
    EXPECT_NE(call_as("client.global.nomad", "/drover.cluster.Restarts/TakeTurn").error_code(),
              grpc::StatusCode::UNIMPLEMENTED);
}

}  // namespace
}  // namespace drover::server
