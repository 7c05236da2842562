// SPDX-License-Identifier: Apache-2.0
// Goal: the transport against a real gRPC server that knows only bytes: answers, errors, failover,
// cancel.
#include "agent/link/remote_cluster.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>

#include <thread>

#include "agent/link/known_servers.h"
#include "base/error_reason.h"
#include "base/files.h"
#include "proto/cluster/tunnel.pb.h"

namespace drover::agent {
namespace {

// Answers Job.Get with the id asked for; "missing" is NotFound, "hang" waits until cancelled. Without a
// leader it refuses all.
class FakeServer : public grpc::CallbackGenericService {
 public:
    FakeServer() {
        grpc::ServerBuilder builder;
        builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port_);
        builder.RegisterCallbackGenericService(this);
        server_ = builder.BuildAndStart();
    }
    ~FakeServer() override { server_->Shutdown(std::chrono::system_clock::now()); }

    std::string address() const { return fmt::format("127.0.0.1:{}", port_); }
    std::atomic<bool> has_leader{true}, shuts_down{false}, of_another_cluster{false};
    std::atomic<int> answered{0};
    std::string last_peer() const {
        const std::lock_guard lock(mutex_);
        return last_peer_;
    }

    grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext* context) override {
        class Reactor : public grpc::ServerGenericBidiReactor {
         public:
            Reactor(std::string method, FakeServer& server) : method_(std::move(method)), server_(server) {
                StartRead(&request_);
            }
            void OnReadDone(bool ok) override {
                std::vector<grpc::Slice> slices;
                std::string bytes;
                if (!ok || !request_.Dump(&slices).ok()) return finish(grpc::Status::CANCELLED);
                for (const auto& s : slices) bytes.append(reinterpret_cast<const char*>(s.begin()), s.size());
                cluster::JobGetRequest request;
                if (method_ == "/drover.cluster.Node/Register") {
                    if (server_.of_another_cluster)
                        return finish(grpc::Status(grpc::StatusCode::FAILED_PRECONDITION, "not yours"));
                    return answer(cluster::NodeHeartbeatResponse());
                }
                if (method_ != "/drover.cluster.Job/Get" || !request.ParseFromString(bytes)) {
                    return finish(grpc::Status(grpc::StatusCode::UNIMPLEMENTED, method_));
                }
                if (!server_.has_leader)
                    return finish(grpc::Status(grpc::StatusCode::UNAVAILABLE, "No cluster leader"));
                ++server_.answered;
                if (request.job_id() == "hang") return;
                if (server_.shuts_down) return finish(grpc::Status(grpc::StatusCode::CANCELLED, "the end"));
                if (request.job_id() == "refused")
                    return finish(grpc::Status(grpc::StatusCode::UNAUTHENTICATED, "no", "machine-removed"));
                if (request.job_id() == "refused by an older server")
                    return finish(grpc::Status(grpc::StatusCode::UNAUTHENTICATED,
                                               "the certificate of this connection expired on Monday"));
                if (request.job_id() == "missing")
                    return finish(grpc::Status(grpc::StatusCode::NOT_FOUND, "job not found"));
                cluster::JobGetResponse response;
                response.mutable_job()->set_id(request.job_id());
                answer(response);
            }
            void OnCancel() override { finish(grpc::Status::CANCELLED); }
            void OnDone() override { delete this; }

         private:
            void answer(const google::protobuf::Message& response) {
                const grpc::Slice slice(response.SerializeAsString());
                response_ = grpc::ByteBuffer(&slice, 1);
                if (!finished_.exchange(true)) StartWriteAndFinish(&response_, {}, grpc::Status::OK);
            }
            // A call ends once, by its answer or by its cancelling: whichever comes first.
            void finish(const grpc::Status& status) {
                if (!finished_.exchange(true)) Finish(status);
            }

            std::string method_;
            FakeServer& server_;
            std::atomic<bool> finished_ = false;
            grpc::ByteBuffer request_, response_;
        };
        {
            const std::lock_guard lock(mutex_);
            last_peer_ = context->peer();
        }
        return new Reactor(context->method(), *this);
    }

 private:
    mutable std::mutex mutex_;
    std::string last_peer_;
    int port_ = 0;
    std::unique_ptr<grpc::Server> server_;
};

Result<cluster::JobGetResponse> get(ports::ClusterPort& port, const std::string& id) {
    cluster::JobGetRequest request;
    request.set_job_id(id);
    return ports::call_sync<cluster::JobGetResponse>(port, "Job.Get", request);
}

TEST(RemoteCluster, OnlyTunnelDataHasAConnectionOfItsOwn) {
    FakeServer server;
    const auto remote = *RemoteCluster::create({server.address()});
    ASSERT_TRUE(get(*remote, "web"));
    const auto usual = server.last_peer();
    EXPECT_FALSE(
        ports::call_sync<cluster::TunnelResponse>(*remote, "Tunnels.Write", cluster::TunnelRequest()));
    EXPECT_NE(server.last_peer(), usual);
    EXPECT_FALSE(ports::call_sync<cluster::TunnelListenResponse>(*remote, "Tunnels.Listen",
                                                                 cluster::TunnelListenRequest()));
    EXPECT_EQ(server.last_peer(), usual);
}

TEST(RemoteCluster, PassesAnswersAndErrorsThrough) {
    FakeServer server;
    auto cluster = *RemoteCluster::create({server.address()});
    const auto answer = get(*cluster, "web");
    ASSERT_TRUE(answer) << answer.error().message();
    EXPECT_EQ(answer->job().id(), "web");
    const auto missing = get(*cluster, "missing");
    ASSERT_FALSE(missing);
    EXPECT_EQ(missing.error().code(), Code::NotFound);
    EXPECT_EQ(missing.error().message(), "job not found");
}

TEST(RemoteCluster, GoesToTheNextServerAndStaysThere) {
    FakeServer server;
    auto cluster = *RemoteCluster::create({"127.0.0.1:1", server.address()});
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(get(*cluster, "web"));
}

TEST(RemoteCluster, LeavesAServerThatKnowsOfNoLeader) {
    FakeServer lost, server;
    lost.has_leader = false;
    auto cluster = *RemoteCluster::create({lost.address(), server.address()});
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(get(*cluster, "web"));
    server.has_leader = false;
    EXPECT_EQ(get(*cluster, "web").error().message(), "No cluster leader") << "what clients match";
}

TEST(RemoteCluster, ReportsWhyTheServersRefused) {
    FakeServer server;
    auto cluster = *RemoteCluster::create({server.address()});
    const auto removed = get(*cluster, "refused").error();
    EXPECT_EQ(reason_of(removed), ErrorReason::NoServerReachable);
    EXPECT_TRUE(is_caused_by(removed, ErrorReason::MachineRemoved));
    const auto expired = get(*cluster, "refused by an older server").error();
    EXPECT_TRUE(is_caused_by(expired, ErrorReason::PeerRefused));
    EXPECT_FALSE(is_caused_by(expired, ErrorReason::CertificateExpired)) << "the server's own is valid";
}

TEST(RemoteCluster, LeavesAServerThatShutsDown) {
    FakeServer ends, server;
    ends.shuts_down = true;
    auto cluster = *RemoteCluster::create({ends.address(), server.address()});
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(get(*cluster, "web"));
}

TEST(RemoteCluster, LooksForItsOwnClusterWhereAnotherOneHasTakenAnAddress) {
    FakeServer strange, own;
    strange.of_another_cluster = true;
    auto cluster = *RemoteCluster::create({own.address()});
    cluster->set_servers({strange.address()});
    const auto join = [&] {
        return ports::call_sync<cluster::NodeHeartbeatResponse>(*cluster, "Node.Register",
                                                                cluster::NodeRegisterRequest());
    };
    EXPECT_TRUE(join());
    own.of_another_cluster = true;
    EXPECT_EQ(join().error().message(), "not yours");
}

TEST(RemoteCluster, ClientsSpreadOverTheServers) {
    FakeServer a, b;
    for (int i = 0; i < 64 && (a.answered == 0 || b.answered == 0); ++i)
        EXPECT_TRUE(get(**RemoteCluster::create({a.address(), b.address()}), "web"));
    EXPECT_GT(a.answered, 0);
    EXPECT_GT(b.answered, 0);
}

TEST(RemoteCluster, AsksConfiguredServersWhenThoseThatItWasToldOfAreGone) {
    FakeServer configured;
    auto cluster = *RemoteCluster::create({configured.address()});
    cluster->set_servers({"127.0.0.1:1", "127.0.0.1:2"});
    EXPECT_EQ(cluster->servers(),
              (std::vector<std::string>{"127.0.0.1:1", "127.0.0.1:2", configured.address()}));
    EXPECT_TRUE(get(*cluster, "web"));
}

TEST(KnownServers, AreThereAfterARestart) {
    char dir[] = "/tmp/drover-known-servers-XXXXXX";
    ASSERT_NE(::mkdtemp(dir), nullptr);
    EXPECT_TRUE(load_servers(dir)->empty());
    const std::vector<std::string> servers = {"10.0.0.1:4647", "[fd00::1]:4647"};
    ASSERT_TRUE(save_servers(dir, servers));
    EXPECT_EQ(*load_servers(dir), servers);
    EXPECT_TRUE(remove_tree(dir));
}

TEST(RemoteCluster, SaysWhichServersCannotBeReached) {
    auto cluster = *RemoteCluster::create({"127.0.0.1:1", "127.0.0.1:2"});
    const auto answer = get(*cluster, "web");
    ASSERT_FALSE(answer);
    EXPECT_EQ(answer.error().code(), Code::Unavailable);
    EXPECT_EQ(answer.error().message(),
              "no server reachable (tried 127.0.0.1:1, 127.0.0.1:2): cannot connect: Connection refused");
}

TEST(RemoteCluster, ReconnectsToAServerThatCameBack) {
    auto server = std::make_unique<FakeServer>();
    auto cluster = *RemoteCluster::create({server->address()});
    EXPECT_TRUE(get(*cluster, "web"));
    server.reset();
    EXPECT_FALSE(get(*cluster, "web"));
    server = std::make_unique<FakeServer>();
    cluster->set_servers({server->address()});
    EXPECT_TRUE(get(*cluster, "web"));
}

TEST(RemoteCluster, CancelEndsACallAndSoDoesTheEnd) {
    FakeServer server;
    auto cluster = *RemoteCluster::create({server.address()});
    cluster::JobGetRequest request;
    request.set_job_id("hang");
    for (const bool by_token : {true, false}) {
        auto cancel = std::make_shared<ports::CancelToken>();
        std::promise<Code> promise;
        ports::call<cluster::JobGetResponse>(
            *cluster, "Job.Get", request, [&](auto result) { promise.set_value(result.error().code()); },
            cancel);
        if (by_token)
            cancel->cancel();
        else
            cluster.reset();
        auto future = promise.get_future();
        ASSERT_EQ(future.wait_for(std::chrono::seconds(10)), std::future_status::ready);
        EXPECT_EQ(future.get(), Code::Cancelled);
    }
}

TEST(RemoteCluster, RefusesAddressesThatAreNone) {
    for (const char* address : {"", "host", ":4647", "host:", "host:x", "host:0", "host:70000"}) {
        EXPECT_FALSE(RemoteCluster::create({address})) << address;
    }
}

}  // namespace
}  // namespace drover::agent
