// SPDX-License-Identifier: Apache-2.0
#include "agent/services/grpc_health.h"

#include <grpcpp/channel.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/security/tls_credentials_options.h>

#include <chrono>
#include <future>

#include "base/host_port.h"
#include "proto/plugin/health.grpc.pb.h"
#include "rpc/grpc_channel.h"

namespace drover::agent {
namespace {

namespace health = grpc::health::v1;

std::shared_ptr<grpc::ChannelCredentials> credentials(const Check& check) {
    if (!check.tls) return grpc::InsecureChannelCredentials();
    if (!check.tls_skip_verify) return grpc::SslCredentials({});
    grpc::experimental::TlsChannelCredentialsOptions options;
    options.set_verify_server_certs(false);
    options.set_check_call_host(false);
    options.set_certificate_verifier(std::make_shared<grpc::experimental::NoOpCertificateVerifier>());
    return grpc::experimental::TlsCredentials(options);
}

std::shared_ptr<grpc::Channel> dial_service(const Check& check) {
    auto arguments = ports::channel_arguments();
    // A connection of its own for each question: gRPC would wait longer and longer before it tries a dead one
    // again.
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    if (!check.tls_server_name.empty()) arguments.SetSslTargetNameOverride(check.tls_server_name);
    return grpc::CreateCustomChannel(join_host_port(check.host, check.port), credentials(check), arguments);
}

class Question final : public GrpcHealth {
 public:
    Question(const Check& check, std::function<void(Status)> done)
        : done_(std::move(done)), stub_(health::Health::NewStub(dial_service(check))) {
        context_.set_deadline(std::chrono::system_clock::now() + std::chrono::nanoseconds(check.timeout_ns));
        request_.set_service(check.grpc_service);
        stub_->async()->Check(&context_, &request_, &response_,
                              [this, over = over_](const grpc::Status& status) {
                                  answer(status);
                                  over->set_value();  // this object may be gone now
                              });
    }
    ~Question() override {
        context_.TryCancel();
        over_->get_future().wait();
    }

 private:
    void answer(const grpc::Status& status) {
        if (!status.ok())
            done_(Error(static_cast<Code>(status.error_code()), status.error_message()));
        else if (response_.status() != health::HealthCheckResponse::SERVING)
            done_(make_error(Code::Unavailable, "the service says {}",
                             health::HealthCheckResponse::ServingStatus_Name(response_.status())));
        else
            done_({});
    }

    const std::function<void(Status)> done_;
    const std::unique_ptr<health::Health::Stub> stub_;
    grpc::ClientContext context_;
    health::HealthCheckRequest request_;
    health::HealthCheckResponse response_;
    const std::shared_ptr<std::promise<void>> over_ = std::make_shared<std::promise<void>>();
};

}  // namespace

std::unique_ptr<GrpcHealth> GrpcHealth::ask(const Check& check, std::function<void(Status)> done) {
    return std::make_unique<Question>(check, std::move(done));
}

}  // namespace drover::agent
