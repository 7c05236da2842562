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
    // Use a new connection for each call, to avoid gRPC's reconnect backoff.
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    if (!check.tls_server_name.empty()) arguments.SetSslTargetNameOverride(check.tls_server_name);
    return grpc::CreateCustomChannel(join_host_port(check.host, check.port), credentials(check), arguments);
}

class HealthCall final : public GrpcHealth {
 public:
    HealthCall(const Check& check, std::function<void(Status)> done)
        : done_(std::move(done)), stub_(health::Health::NewStub(dial_service(check))) {
        context_.set_deadline(std::chrono::system_clock::now() + std::chrono::nanoseconds(check.timeout_ns));
        request_.set_service(check.grpc_service);
        stub_->async()->Check(&context_, &request_, &response_,
                              [this, finished = finished_](const grpc::Status& status) {
                                  report(status);
                                  finished->set_value();  // unblocks the destructor, so it must come last
                              });
    }
    ~HealthCall() override {
        context_.TryCancel();
        finished_->get_future().wait();
    }

 private:
    void report(const grpc::Status& status) {
        if (!status.ok())
            done_(Error(static_cast<Code>(status.error_code()), status.error_message()));
        else if (response_.status() != health::HealthCheckResponse::SERVING)
            done_(make_error(Code::Unavailable, "the service reports {}",
                             health::HealthCheckResponse::ServingStatus_Name(response_.status())));
        else
            done_({});
    }

    const std::function<void(Status)> done_;
    const std::unique_ptr<health::Health::Stub> stub_;
    grpc::ClientContext context_;
    health::HealthCheckRequest request_;
    health::HealthCheckResponse response_;
    const std::shared_ptr<std::promise<void>> finished_ = std::make_shared<std::promise<void>>();
};

}  // namespace

std::unique_ptr<GrpcHealth> GrpcHealth::start(const Check& check, std::function<void(Status)> done) {
    return std::make_unique<HealthCall>(check, std::move(done));
}

}  // namespace drover::agent
