// SPDX-License-Identifier: Apache-2.0
// The cluster RPC as other processes see it: a server on a random port, called with gRPC's generic client.
#include "server-lite/rpc/grpc_listener.h"

#include <arpa/inet.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include "base/fd.h"
#include "base/files.h"
#include "proto/cluster/regions.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

// Port 0: the kernel chooses.
ServerOptions listening_on(const std::string& host, int64_t port = 0) {
    return testing::options("", [&](auto& config) {
        config.mutable_addresses()->set_rpc(host);
        config.mutable_ports()->set_rpc(port);
    });
}

struct Rpc : ::testing::Test {
    void SetUp() override {
        auto started = Server::start(listening_on("127.0.0.1"));
        ASSERT_TRUE(started) << started.error().message();
        server = std::move(*started);
        stub = std::make_unique<grpc::GenericStub>(
            grpc::CreateChannel(server->rpc_address(), grpc::InsecureChannelCredentials()));
    }

    // Calls and waits; `context` may be cancelled meanwhile.
    grpc::Status call(const std::string& method, const std::string& bytes, std::string* out,
                      grpc::ClientContext& context) {
        grpc::Slice slice(bytes);
        grpc::ByteBuffer request(&slice, 1), response;
        std::promise<grpc::Status> promise;
        stub->UnaryCall(&context, method, grpc::StubOptions(), &request, &response,
                        [&](grpc::Status status) { promise.set_value(std::move(status)); });
        auto status = promise.get_future().get();
        if (status.ok() && out) {
            std::vector<grpc::Slice> slices;
            if (!response.Dump(&slices).ok()) return grpc::Status(grpc::StatusCode::INTERNAL, "unreadable");
            for (const auto& part : slices)
                out->append(reinterpret_cast<const char*>(part.begin()), part.size());
        }
        return status;
    }
    grpc::Status call(const std::string& method, const google::protobuf::Message& request,
                      google::protobuf::Message* out) {
        grpc::ClientContext context;
        std::string bytes;
        auto status = call(method, request.SerializeAsString(), &bytes, context);
        if (status.ok() && out) {
            EXPECT_TRUE(out->ParseFromString(bytes));
        }
        return status;
    }

    std::unique_ptr<Server> server;
    std::unique_ptr<grpc::GenericStub> stub;
};

TEST_F(Rpc, AnswersAsThePortDoes) {
    cluster::JobRegisterRequest request;
    *request.mutable_job() = testing::batch_job("over-the-wire", 1);
    cluster::JobRegisterResponse response;
    auto status = call("/drover.cluster.Job/Register", request, &response);
    ASSERT_TRUE(status.ok()) << status.error_message();
    EXPECT_FALSE(response.eval_id().empty());
    cluster::JobGetRequest get;
    get.set_job_id("over-the-wire");
    cluster::JobGetResponse got;
    ASSERT_TRUE(call("/drover.cluster.Job/Get", get, &got).ok());
    EXPECT_EQ(got.job().id(), "over-the-wire");
    cluster::RegionListResponse regions;  // a service with a file of its own
    ASSERT_TRUE(call("/drover.cluster.Regions/List", cluster::StatusRequest(), &regions).ok());
    EXPECT_EQ(regions.names_size(), 1);
}

TEST_F(Rpc, PassesErrorsOn) {
    cluster::JobEvaluateRequest evaluate;
    evaluate.set_job_id("missing");
    auto status = call("/drover.cluster.Job/Evaluate", evaluate, nullptr);
    EXPECT_EQ(status.error_code(), grpc::StatusCode::NOT_FOUND);
    EXPECT_EQ(status.error_message(), "job not found");
}

TEST_F(Rpc, SendsAnErrorsReason) {
    cluster::JobRegisterRequest request;
    *request.mutable_job() = testing::batch_job("absent", 1);
    request.set_enforce_index(true);
    request.set_job_modify_index(7);
    const auto status = call("/drover.cluster.Job/Register", request, nullptr);
    EXPECT_EQ(status.error_message(), "Enforcing job modify index 7: job does not exist");
    EXPECT_EQ(status.error_details(), "job-index-conflict");
}

TEST_F(Rpc, RefusesWhatIsNoCallOfOurs) {
    grpc::ClientContext a, b, c;
    EXPECT_EQ(call("/drover.cluster.Job/Explode", "", nullptr, a).error_code(),
              grpc::StatusCode::UNIMPLEMENTED);
    EXPECT_EQ(call("/google.protobuf.Any/Get", "", nullptr, b).error_code(), grpc::StatusCode::UNIMPLEMENTED);
    EXPECT_EQ(call("/drover.cluster.Job/Get", "\x0a\xff\xff\xff", nullptr, c).error_code(),
              grpc::StatusCode::INVALID_ARGUMENT);
}

TEST_F(Rpc, SaysWhatIsTooLargeAndGoesOn) {
    grpc::ClientContext context;
    const auto refused = call("/drover.cluster.Job/Register", std::string(80u << 20, 'x'), nullptr, context);
    EXPECT_EQ(refused.error_code(), grpc::StatusCode::RESOURCE_EXHAUSTED);
    EXPECT_EQ(refused.error_message(), "Received message larger than max (83886080 vs. 75497472)");
    EXPECT_TRUE(call("/drover.cluster.Job/List", cluster::ListRequest(), nullptr).ok());
}

TEST_F(Rpc, EndsABlockingQueryWhenTheCallerIsGone) {
    cluster::ListRequest list;
    list.mutable_query()->set_min_index(1'000'000);
    grpc::ClientContext context;
    context.set_deadline(std::chrono::system_clock::now() + std::chrono::milliseconds(50));
    EXPECT_EQ(call("/drover.cluster.Job/List", list.SerializeAsString(), nullptr, context).error_code(),
              grpc::StatusCode::DEADLINE_EXCEEDED);
    // The server has let go of it: nobody watches the state any more.
    const int64_t end = mono_now() + 10 * kSecond;
    std::string watchers;
    do {
        watchers =
            testing::ask<cluster::StatsResponse>(server->port(), "Cluster.Stats", cluster::StatusRequest())
                .sections()
                .at("state")
                .values()
                .at("watchers");
    } while (watchers != "0" && mono_now() < end);
    EXPECT_EQ(watchers, "0");
}

TEST_F(Rpc, StopsWhileCallsWait) {
    cluster::ListRequest list;
    list.mutable_query()->set_min_index(1'000'000);
    grpc::ClientContext context;
    std::promise<grpc::Status> ended;
    std::thread caller([&] {
        ended.set_value(call("/drover.cluster.Job/List", list.SerializeAsString(), nullptr, context));
    });
    const int64_t end = mono_now() + 10 * kSecond;
    while (mono_now() < end &&
           testing::ask<cluster::StatsResponse>(server->port(), "Cluster.Stats", cluster::StatusRequest())
                   .sections()
                   .at("state")
                   .values()
                   .at("watchers") == "0") {
    }
    server->stop();
    EXPECT_FALSE(ended.get_future().get().ok());
    caller.join();
}

TEST_F(Rpc, NamesAnAddressThatIsInUse) {
    const int port = std::stoi(server->rpc_address().substr(server->rpc_address().rfind(':') + 1));
    auto second = Server::start(listening_on("127.0.0.1", port));
    ASSERT_FALSE(second);
    EXPECT_NE(second.error().message().find(server->rpc_address()), std::string::npos)
        << second.error().message();
}

// Whether a TCP connection to the address comes about.
bool answers(int family, const char* address, uint16_t port) {
    UniqueFd fd(::socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_in6 v6{};
    sockaddr_in v4{};
    v6.sin6_family = AF_INET6;
    v4.sin_family = AF_INET;
    v6.sin6_port = v4.sin_port = htons(port);
    ::inet_pton(AF_INET6, address, &v6.sin6_addr);
    ::inet_pton(AF_INET, address, &v4.sin_addr);
    return family == AF_INET6 ? ::connect(fd.get(), reinterpret_cast<sockaddr*>(&v6), sizeof v6) == 0
                              : ::connect(fd.get(), reinterpret_cast<sockaddr*>(&v4), sizeof v4) == 0;
}

TEST(GrpcListener, ListensOnTheFamiliesThatWereAskedFor) {
    auto reached = [](const std::string& host) {
        auto server = Server::start(listening_on(host));
        EXPECT_TRUE(server) << server.error().message();
        if (!server) return std::pair(false, false);
        const auto address = (*server)->rpc_address();
        const auto port = static_cast<uint16_t>(std::stoi(address.substr(address.rfind(':') + 1)));
        return std::pair(answers(AF_INET, "127.0.0.1", port), answers(AF_INET6, "::1", port));
    };
    EXPECT_EQ(reached("0.0.0.0"), std::pair(true, false));
    if (path_exists("/proc/net/if_inet6")) {
        EXPECT_EQ(reached("::"), std::pair(true, true));
    }
}

}  // namespace
}  // namespace drover::server
