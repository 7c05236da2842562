// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/grpc_listener.h"

#include <google/protobuf/dynamic_message.h>
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/support/proto_buffer_reader.h>
#include <netdb.h>
#include <sys/socket.h>

#include "base/log.h"
#include "base/strings.h"
#include "proto/cluster/cluster.pb.h"
#include "proto/cluster/policy.pb.h"
#include "rpc/cluster_tls.h"
#include "rpc/grpc_channel.h"
#include "rpc/server_channel.h"
#include "server-lite/rpc/connection_limiter.h"
#include "server-lite/rpc/open_connections.h"
#include "server-lite/rpc/rpc_router.h"
#include "server-lite/rpc/tcp_listener.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {
namespace {

using AllowedPeers = ports::ClusterTls::AllowedPeers;
using google::protobuf::Message;
using google::protobuf::MethodDescriptor;

constexpr char kTlsBegins = 0x16;  // a handshake
constexpr char kGrpcBegins = 'P';  // "PRI * HTTP/2.0"
constexpr int kKeepaliveMs = 15'000;
constexpr int kMessageBytesMax = 72 << 20;  // the largest entry of the log on its way, and what is around it

// "/drover.cluster.Job/Register"; null when there is no such method.
const MethodDescriptor* method_of(const std::string& path) {
    if (!path.starts_with("/")) return nullptr;
    const auto name = replace_all(path.substr(1), "/", ".");
    const auto* file = cluster::Empty::descriptor()->file();
    const auto* method = file->pool()->FindMethodByName(name);
    return method && method->file()->package() == file->package() ? method : nullptr;
}

// Whose certificate may call it.
AllowedPeers callers_of(const MethodDescriptor* method) {
    if (!method) return AllowedPeers::Any;
    const auto& right = method->options().GetExtension(cluster::policy).right();
    return right == "server"       ? AllowedPeers::Servers
           : right == "federation" ? AllowedPeers::Federation
                                   : AllowedPeers::Any;
}

// How many servers have passed it on.
int hops_of(const grpc::GenericCallbackServerContext& context) {
    const auto found = context.client_metadata().find(ports::kHopsKey);
    if (found == context.client_metadata().end()) return 0;
    const auto hops = parse_uint(std::string(found->second.data(), found->second.size()));
    return hops ? static_cast<int>(std::min<uint64_t>(*hops, 100))
                : 100;  // what cannot be read goes no further
}

std::string peer_host(int connection) {
    sockaddr_storage address{};
    socklen_t length = sizeof address;
    char host[NI_MAXHOST] = "?";
    if (::getpeername(connection, reinterpret_cast<sockaddr*>(&address), &length) == 0)
        ::getnameinfo(reinterpret_cast<sockaddr*>(&address), length, host, sizeof host, nullptr, 0,
                      NI_NUMERICHOST);
    return host;
}

// One call. Lives until gRPC says done and the port has answered, whichever is last.
class Call final : public grpc::ServerGenericBidiReactor {
 public:
    Call(const grpc::GenericCallbackServerContext& context, RpcRouter& router, const ports::ClusterTls& tls,
         OpenConnections& connections)
        : router_(router),
          tls_(tls),
          peer_(tls.certificate_of(context)),
          method_(method_of(context.method())),
          hops_(hops_of(context)) {
        if (const auto admitted = tls.admit(context, callers_of(method_)); !admitted.ok()) {
            connections.mark_refused(ports::ClusterTls::address_of(context));
            Finish(admitted);
            return;
        }
        if (!peer_.machine_name.empty() || peer_.local_server)
            connections.identify(ports::ClusterTls::address_of(context), peer_);
        if (!method_) {
            Finish(grpc::Status(grpc::StatusCode::UNIMPLEMENTED,
                                fmt::format("unknown method {}", context.method())));
            return;
        }
        if (const auto found = context.client_metadata().find(ports::kLineageKey);
            found != context.client_metadata().end())
            if (const auto current =
                    router.check_client_lineage({found->second.data(), found->second.size()});
                !current) {
                Finish(ports::wire_status(current.error()));
                return;
            }
        StartRead(&request_bytes_);
    }

    void OnReadDone(bool ok) override {
        if (!ok) return Finish(grpc::Status(grpc::StatusCode::INVALID_ARGUMENT, "the request is missing"));
        std::shared_ptr<Message> request(google::protobuf::MessageFactory::generated_factory()
                                             ->GetPrototype(method_->input_type())
                                             ->New());
        if (grpc::ProtoBufferReader reader(&request_bytes_); !request->ParseFromZeroCopyStream(&reader))
            return Finish(grpc::Status(
                grpc::StatusCode::INVALID_ARGUMENT,
                fmt::format("the request is not a valid {}", method_->input_type()->full_name())));
        request_bytes_.Clear();  // a large request may have to wait
        hold();
        router_.call(
            *method_, std::move(request), hops_,
            [this](Result<std::unique_ptr<Message>> result) {
                answer(std::move(result));
                release();
            },
            cancel_);
    }

    void OnWriteDone(bool) override {}
    void OnCancel() override { cancel_->cancel(); }
    void OnDone() override { release(); }

 private:
    void answer(Result<std::unique_ptr<Message>> result) {
        if (!result) return Finish(ports::wire_status(result.error()));
        // The caller may have been removed while it waited. It may learn only that its own removal succeeded.
        if (const auto accepted = tls_.check(peer_);
            !accepted && method_ != &ports::cluster_method("Machines.Remove"))
            return Finish(ports::wire_status(accepted.error()));
        grpc::Slice bytes((*result)->ByteSizeLong());
        (*result)->SerializeWithCachedSizesToArray(const_cast<uint8_t*>(bytes.begin()));
        response_bytes_ = grpc::ByteBuffer(&bytes, 1);
        StartWriteAndFinish(&response_bytes_, grpc::WriteOptions(), grpc::Status::OK);
    }
    void hold() { ++owners_; }
    void release() {
        if (--owners_ == 0) delete this;
    }

    RpcRouter& router_;
    const ports::ClusterTls& tls_;
    const ports::PeerCertificate peer_;
    const MethodDescriptor* method_;
    const int hops_;
    grpc::ByteBuffer request_bytes_, response_bytes_;
    std::shared_ptr<ports::CancelToken> cancel_ = std::make_shared<ports::CancelToken>();
    std::atomic<int> owners_{1};
};

class Service final : public grpc::CallbackGenericService {
 public:
    Service(RpcRouter& router, const ports::ClusterTls& tls) : router_(router), tls_(tls) {}
    grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext* context) override {
        return new Call(*context, router_, tls_, connections);
    }

    OpenConnections connections;

 private:
    RpcRouter& router_;
    const ports::ClusterTls& tls_;
};

}  // namespace

struct GrpcListener::Impl {
    using Acceptor = std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor>;
    Impl(RpcRouter& router, std::shared_ptr<const ports::ClusterTls> t, ConnectionLimiter c)
        : tls(std::move(t)), service(router, *tls), callers(std::move(c)) {}
    void take(int listener, UniqueFd connection, char first);

    const std::shared_ptr<const ports::ClusterTls> tls;
    Service service;
    ConnectionLimiter callers;  // the listener's thread asks
    std::unique_ptr<grpc::Server> server;
    Acceptor plain, encrypted;              // the second is null without a certificate
    std::unique_ptr<TcpListener> listener;  // ends before what it hands connections to
};

// Who speaks plaintext where it is to be refused, or TLS where there is none, is taken all the same: the
// first answer tells the caller what is wrong.
void GrpcListener::Impl::take(int socket, UniqueFd connection, char first) {
    const auto warn = [&](const std::string& why) {
        tls->warn("server.rpc", "refused a connection", peer_host(connection.get()), why);
    };
    const bool speaks_tls = first == kTlsBegins;
    if (speaks_tls && !encrypted) warn("it uses TLS, which is disabled on this server (tls.rpc)");
    if (!speaks_tls && first != kGrpcBegins && first != 0)
        return warn(fmt::format("it begins with byte 0x{:02x}, which is neither TLS nor gRPC",
                                static_cast<unsigned char>(first)));
    if (const auto open = callers.too_many(connection.get()); open != 0)
        return warn(fmt::format(
            "it would be connection {} from this address, which exceeds limits.rpc_max_conns_per_client",
            open));
    if (speaks_tls) service.connections.add(connection.get());
    grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters parameters;
    parameters.listener_fd = socket;
    parameters.fd = connection.release();
    (speaks_tls && encrypted ? encrypted : plain)->HandleNewConnection(&parameters);
}

GrpcListener::GrpcListener(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Result<std::unique_ptr<GrpcListener>> GrpcListener::start(std::unique_ptr<TcpListener> port,
                                                          RpcRouter& router,
                                                          std::shared_ptr<const ports::ClusterTls> tls,
                                                          grpc::Service* more, Runtime& runtime,
                                                          ServerMetrics& metrics, CallerLimits limits) {
    ports::configure_grpc();
    auto impl = std::make_unique<Impl>(router, std::move(tls),
                                       ConnectionLimiter(runtime, port->port(), limits.connections));
    impl->listener = std::move(port);
    grpc::ServerBuilder builder;
    const auto accept_by = [&](std::shared_ptr<grpc::ServerCredentials> credentials) {
        return builder.experimental().AddExternalConnectionAcceptor(
            grpc::ServerBuilder::experimental_type::ExternalConnectionType::FROM_FD, std::move(credentials));
    };
    impl->plain = accept_by(grpc::InsecureServerCredentials());
    if (auto credentials = impl->tls->credentials()) impl->encrypted = accept_by(std::move(credentials));
    builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS,
                               limits.handshake_ms > 0 ? static_cast<int>(limits.handshake_ms) : INT_MAX);
    builder.AddChannelArgument(GRPC_ARG_ENABLE_CHANNELZ, 0);
    builder.AddChannelArgument(GRPC_ARG_ENABLE_PER_MESSAGE_COMPRESSION, 0);
    // Frees the connections of vanished peers. Callers of every version accept pings at any rate.
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, kKeepaliveMs);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, kKeepaliveMs);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, kKeepaliveMs);
    builder.SetMaxReceiveMessageSize(kMessageBytesMax);
    builder.SetMaxSendMessageSize(-1);  // a list must not fail because one namespace has made it long
    builder.RegisterCallbackGenericService(&impl->service);
    if (more) builder.RegisterService(more);
    impl->server = builder.BuildAndStart();
    if (!impl->server) return make_error(Code::Internal, "cannot start the RPC server");
    impl->listener->start([to = impl.get(), &metrics](int socket, UniqueFd connection, char first) {
        metrics.add(ServerMetrics::Count::RpcConnections);
        to->take(socket, std::move(connection), first);
    });
    return std::unique_ptr<GrpcListener>(new GrpcListener(std::move(impl)));
}

void GrpcListener::close_refused() {
    impl_->service.connections.close_refused(*impl_->tls);
}

GrpcListener::~GrpcListener() {
    if (!impl_) return;
    impl_->listener.reset();
    if (impl_->server) impl_->server->Shutdown(std::chrono::system_clock::now());
}

}  // namespace drover::server
