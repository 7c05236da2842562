// SPDX-License-Identifier: Apache-2.0
// Runs a unary RPC on a worker thread, with its stop token and deadline.
#pragma once
#include <grpcpp/server_context.h>
#include <grpcpp/support/server_callback.h>

#include <functional>
#include <stop_token>
#include <string_view>

#include "base/result.h"

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace drover::sdk {

class UnaryCall final : public grpc::ServerUnaryReactor {
 public:
    // `name` and `task_id` are passed to guarded(), and must live as long as the call.
    UnaryCall(grpc::CallbackServerContext* context, google::protobuf::Message* response,
              std::string_view name, std::string_view task_id)
        : context_(context), response_(response), name_(name), task_id_(task_id) {}

    // Runs `handler` and finishes the RPC with its result. gRPC then deletes this object.
    void run(const std::function<Status()>& handler);

    void OnCancel() override { cancelled_.request_stop(); }
    void OnDone() override { delete this; }

 private:
    grpc::CallbackServerContext* const context_;
    google::protobuf::Message* const response_;
    const std::string_view name_, task_id_;
    std::stop_source cancelled_;
};

// Posts the call to a ThreadPool or a WorkLane. `options` are the further arguments of its post().
template <class Workers, class... Options>
grpc::ServerUnaryReactor* run_call(Workers& workers, grpc::CallbackServerContext* context,
                                   google::protobuf::Message* response, std::string_view name,
                                   std::string_view task_id, std::function<Status()> handler,
                                   const Options&... options) {
    auto* call = new UnaryCall(context, response, name, task_id);
    workers.post([call, handler = std::move(handler)] { call->run(handler); }, options...);
    return call;
}

}  // namespace drover::sdk
