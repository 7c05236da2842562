// SPDX-License-Identifier: Apache-2.0
#include "rpc/server_channel.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/support/byte_buffer.h>

#include "base/clock.h"
#include "base/strings.h"
#include "model/heartbeat_timing.h"
#include "model/readable.h"
#include "ports/reason_codec.h"
#include "rpc/cluster_tls.h"
#include "rpc/grpc_channel.h"

namespace drover::ports {
namespace {

constexpr int64_t kCallNs = 30 * kSecond;
// Timeout of CSI controller RPCs, during which the leader waits for a CSI plugin.
constexpr int64_t kStorageNs = 5 * kMinute;
constexpr int64_t kBlockingDefaultNs = 5 * kMinute;
// Extra time before a blocking query times out. It is added to the query's wait time and to the jitter (up to
// 1/16 of the wait time) that servers apply.
constexpr int64_t kBlockingSlackNs = 20 * kSecond;

// Returns an RPC's timeout. For a blocking query it depends on the requested wait time.
int64_t deadline_of(const google::protobuf::MethodDescriptor& method,
                    const google::protobuf::Message& request) {
    if (method.service()->name() == "CSIController") return kStorageNs;
    if (request.GetDescriptor() == cluster::NodeUpdateStatusRequest::descriptor())
        return model::kHeartbeatTimeoutNs;
    const auto* field = request.GetDescriptor()->FindFieldByName("query");
    if (field == nullptr || field->message_type() != cluster::QueryOptions::descriptor()) return kCallNs;
    const auto& query =
        static_cast<const cluster::QueryOptions&>(request.GetReflection()->GetMessage(request, field));
    if (query.min_index() == 0) return kCallNs;
    const int64_t wait = query.max_wait_ns() > 0 ? query.max_wait_ns() : kBlockingDefaultNs;
    return wait + wait / 16 + kBlockingSlackNs;
}

Result<std::unique_ptr<google::protobuf::Message>> from_buffer(const grpc::ByteBuffer& buffer,
                                                               const google::protobuf::Descriptor& type) {
    std::vector<grpc::Slice> slices;
    if (auto status = buffer.Dump(&slices); !status.ok())
        return make_error(Code::Internal, "{}", status.error_message());
    std::string bytes;
    bytes.reserve(buffer.Length());
    for (const auto& slice : slices) bytes.append(reinterpret_cast<const char*>(slice.begin()), slice.size());
    std::unique_ptr<google::protobuf::Message> message(
        google::protobuf::MessageFactory::generated_factory()->GetPrototype(&type)->New());
    if (!message->ParseFromString(bytes))
        return make_error(Code::Internal, "the server's response is not a valid {} ({} bytes)",
                          type.full_name(), bytes.size());
    return message;
}

// Reduces gRPC's description of a failed connection to its cause. The callers name the address.
std::string plain_message(const grpc::Status& status) {
    const auto text = status.error_message();
    if (!text.starts_with("failed to connect to all addresses")) return text;
    const size_t after_address = text.find(": ", text.find(" ipv"));
    if (after_address == std::string::npos) return text;
    const auto cause = replace_all(text.substr(after_address + 2), "Failed to connect to remote host: ", "");
    return "cannot connect: " + replace_all(cause, "tcp handshaker shutdown", "timed out");
}

Error call_error(const grpc::Status& status) {
    auto reason = decode_reason(status.error_details(), status.error_message());
    // A server may reject this agent's expired certificate, which must not pass for an expired server.
    if (status.error_code() == grpc::StatusCode::UNAUTHENTICATED && reason != ErrorReason::MachineRemoved)
        reason = ErrorReason::PeerRefused;
    // Report Unavailable, so that the caller tries another server.
    if (auto why = ClusterTls::refusal(status)) return with_reason(Error(Code::Unavailable, *why), reason);
    return with_reason(Error(static_cast<Code>(status.error_code()), plain_message(status)), reason);
}

// State of one RPC, kept alive until its callback has run.
struct Call {
    grpc::ClientContext context;
    grpc::ByteBuffer request, response;
    ClusterPort::Done done;
};

grpc::ChannelArguments arguments(ServerChannel::Sharing sharing) {
    auto out = channel_arguments();
    if (sharing == ServerChannel::Sharing::Never) out.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    out.SetMaxReceiveMessageSize(-1);  // lists can be long, and the servers are trusted
    out.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
    out.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 2000);  // also the connect timeout; allows for WAN latency
    out.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, model::kReconnectBackoffNs / kMillisecond);
    // Send keepalive pings rarely, because older drover servers answer frequent pings with GOAWAY. Servers
    // send their own pings more often, so a healthy connection needs none from this side. The keepalive
    // timeout also limits how long sent data may stay unacknowledged.
    out.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 30000);
    out.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 5000);
    return out;
}

}  // namespace

struct ServerChannel::Stub {
    const uint64_t generation;
    grpc::GenericStub generic;
};

ServerChannel::ServerChannel(std::string address, std::shared_ptr<const ClusterTls> tls, std::string region,
                             Sharing sharing)
    : address_(std::move(address)), tls_(std::move(tls)), region_(std::move(region)), sharing_(sharing) {}
ServerChannel::~ServerChannel() = default;

std::shared_ptr<ServerChannel::Stub> ServerChannel::stub() {
    const auto generation = tls_->generation();
    const std::lock_guard lock(mutex_);
    if (!stub_ || stub_->generation != generation)
        stub_.reset(
            new Stub{generation, grpc::GenericStub(tls_->connect(address_, region_, arguments(sharing_)))});
    return stub_;
}

void ServerChannel::call(const google::protobuf::MethodDescriptor& method,
                         const std::shared_ptr<const google::protobuf::Message>& request, int hops,
                         ClusterPort::Done done, const std::shared_ptr<CancelToken>& cancel,
                         const std::string& lineage) {
    const auto bytes = model::readable_bytes(*request);
    if (!bytes) return done(bytes.error());
    auto call = std::make_shared<Call>();
    const grpc::Slice slice(*bytes);
    call->request = grpc::ByteBuffer(&slice, 1);
    call->done = std::move(done);
    call->context.set_deadline(std::chrono::system_clock::now() +
                               std::chrono::nanoseconds(deadline_of(method, *request)));
    if (hops > 0) call->context.AddMetadata(kHopsKey, std::to_string(hops));
    if (!lineage.empty()) call->context.AddMetadata(kLineageKey, lineage);
    if (cancel)
        cancel->on_cancel([weak = std::weak_ptr(call)] {
            if (const auto open = weak.lock()) open->context.TryCancel();
        });
    const auto stub = this->stub();
    stub->generic.UnaryCall(&call->context,
                            fmt::format("/{}/{}", method.service()->full_name(), method.name()),
                            grpc::StubOptions(), &call->request, &call->response,
                            [call, stub, &method](const grpc::Status& status) {
                                if (status.ok())
                                    return call->done(from_buffer(call->response, *method.output_type()));
                                call->done(call_error(status));
                            });
}

}  // namespace drover::ports
