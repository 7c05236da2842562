// SPDX-License-Identifier: Apache-2.0
#include "rpc/grpc_channel.h"

#include <absl/synchronization/mutex.h>
#include <grpc/support/log.h>
#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/support/byte_buffer.h>

#include "base/log.h"
#include "ports/reason_codec.h"

namespace drover::ports {
namespace {

// A channel without credentials is one that refuses each call; it takes part in the callback threads from its
// first call on. All of it is kept for ever.
struct Pin {
    grpc::GenericStub stub{grpc::CreateChannel("", nullptr)};
    grpc::ClientContext context;
    grpc::Slice nothing;
    grpc::ByteBuffer request{&nothing, 1}, response;

    Pin() {
        configure_grpc();
        stub.UnaryCall(&context, "/drover/none", grpc::StubOptions(), &request, &response,
                       [](const grpc::Status&) {});
    }
};

}  // namespace

grpc::ChannelArguments channel_arguments() {
    [[maybe_unused]] static const Pin* const pin = new Pin;
    grpc::ChannelArguments arguments;
    // Errors travel as metadata. With more than gRPC's 8 KB of it (a long command, all mistakes of a job) the
    // call fails as if nobody had answered. As much as grpc-go takes.
    arguments.SetInt(GRPC_ARG_MAX_METADATA_SIZE, 16 << 20);
    return arguments;
}

void configure_grpc() {
    absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
    gpr_set_log_function([](gpr_log_func_args* args) {
        log::debug("grpc", args->message, {{"file", args->file}, {"line", args->line}});
    });
}

grpc::Status wire_status(const Error& error) {
    return {static_cast<grpc::StatusCode>(error.code()), error.message(),
            std::string(reason_name(reason_of(error)))};
}

}  // namespace drover::ports
