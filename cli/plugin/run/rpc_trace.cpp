// SPDX-License-Identifier: Apache-2.0
// Uses gRPC's global interceptor, so that the agent's plugin client needs no tracing code.
#include "cli/plugin/run/rpc_trace.h"

#include <google/protobuf/message.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/support/client_interceptor.h>

#include <atomic>

namespace drover::cli {
namespace {

namespace intercept = grpc::experimental;

std::atomic<Transcript*> g_rpc_transcript = nullptr;

class RpcPrinter final : public intercept::Interceptor {
 public:
    RpcPrinter(Transcript& transcript, std::string_view path)
        : transcript_(transcript), method_(path.substr(path.rfind('/') + 1)) {}

    void Intercept(intercept::InterceptorBatchMethods* batch) override {
        using Point = intercept::InterceptionHookPoints;
        if (batch->QueryInterceptionHookPoint(Point::PRE_SEND_MESSAGE))
            print("request", batch->GetSendMessage());
        if (batch->QueryInterceptionHookPoint(Point::POST_RECV_MESSAGE))
            print("response", batch->GetRecvMessage());
        if (batch->QueryInterceptionHookPoint(Point::POST_RECV_STATUS)) {
            const grpc::Status& status = *batch->GetRecvStatus();
            const auto code = static_cast<Code>(status.error_code());
            if (code != Code::Ok && code != Code::Cancelled)  // the client cancels streams to close them
                transcript_.print("response", fmt::format("{} failed ({}): {}", method_, code_name(code),
                                                          status.error_message()));
        }
        batch->Proceed();
    }

 private:
    void print(std::string_view label, const void* message) {
        if (!message) return;
        const auto text = static_cast<const google::protobuf::Message*>(message)->ShortDebugString();
        transcript_.print(label, method_ + " " + text);
    }

    Transcript& transcript_;
    const std::string method_;
};

class RpcPrinterFactory final : public intercept::ClientInterceptorFactoryInterface {
 public:
    RpcPrinterFactory() { intercept::RegisterGlobalClientInterceptorFactory(this); }
    intercept::Interceptor* CreateClientInterceptor(intercept::ClientRpcInfo* info) override {
        struct PassThrough final : intercept::Interceptor {
            void Intercept(intercept::InterceptorBatchMethods* batch) override { batch->Proceed(); }
        };
        // Other calls, such as those of lib/rpc, pass byte buffers instead of protobuf messages.
        const std::string_view path = info->method();
        const bool to_plugin = path.starts_with("/hashicorp.nomad.plugins.") || path.starts_with("/plugin.");
        Transcript* transcript = g_rpc_transcript;
        if (transcript && to_plugin) return new RpcPrinter(*transcript, path);
        return new PassThrough;  // a global factory cannot be unregistered, and must not return null
    }
};

}  // namespace

RpcTrace::RpcTrace(Transcript& transcript) {
    static RpcPrinterFactory factory;
    g_rpc_transcript = &transcript;
}

RpcTrace::~RpcTrace() {
    g_rpc_transcript = nullptr;
}

}  // namespace drover::cli
