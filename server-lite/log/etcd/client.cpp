// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/etcd/client.h"

#include <grpcpp/grpcpp.h>

#include "base/files.h"
#include "base/host_port.h"
#include "proto/etcd/rpc.grpc.pb.h"
#include "server-lite/runtime/shutdown_error.h"

namespace drover::server::etcd {
namespace {

constexpr std::string_view kPlain = "http://", kSecure = "https://";
constexpr uint64_t kPemBytesMax = 1u << 20;

// Returns "host:port", and whether the scheme is https.
Result<std::pair<std::string, bool>> parse_endpoint(const std::string& text) {
    const bool secure = text.rfind(kSecure, 0) == 0;
    const auto scheme = secure ? kSecure : kPlain;
    if (text.rfind(scheme, 0) == 0) {
        const auto address = text.substr(scheme.size());
        const auto parsed = parse_host_port(address);
        if (parsed && parsed->port != 0) return std::pair(address, secure);
    }
    return make_error(Code::InvalidArgument,
                      "endpoint \"{}\" of etcd: expected http://host:port or https://host:port", text);
}

gpr_timespec deadline_in(int64_t ns) {
    return gpr_time_from_nanos(ns, GPR_TIMESPAN);
}

// Returns true if the token has expired, users or roles have changed, or authentication was just enabled.
bool needs_new_token(const Error& error) {
    return error.code() == Code::Unauthenticated || error.message().ends_with("auth store is old") ||
           error.message().ends_with("user name is empty");
}

}  // namespace

struct Client::Connection {
    std::string endpoint;
    std::unique_ptr<rpc::KV::Stub> kv;
    std::unique_ptr<rpc::Watch::Stub> watch;
    std::unique_ptr<rpc::Lease::Stub> lease;
    std::unique_ptr<rpc::Auth::Stub> auth;
    std::optional<std::string> token;  // guarded by Client::mutex_; empty if etcd needs none
};

// Registers a call in flight, so that it can be cancelled.
class Client::Call {
 public:
    Call(Client& client, std::shared_ptr<Connection> on, bool watches = false)
        : connection(std::move(on)), watches(watches), client_(client) {
        const std::lock_guard lock(client_.mutex_);
        client_.calls_.insert(this);
    }
    ~Call() {
        const std::lock_guard lock(client_.mutex_);
        client_.calls_.erase(this);
    }
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;

    grpc::ClientContext context;
    const std::shared_ptr<Connection> connection;
    const bool watches;

 private:
    Client& client_;
};

Result<std::unique_ptr<Client>> Client::open(ConnectionOptions options) {
    std::unique_ptr<Client> client(new Client(std::move(options)));
    const auto& o = client->options_;
    if (o.endpoints.empty())
        return Error(Code::InvalidArgument,
                     "etcd has no endpoints: expected http://host:port or https://host:port");
    if (o.cert_file.empty() != o.key_file.empty())
        return Error(Code::InvalidArgument, "etcd: cert_file and key_file must be set together");
    if (o.username.empty() != o.password.empty())
        return Error(Code::InvalidArgument, "etcd: username and password must be set together");
    bool secure = false;
    for (const auto& endpoint : o.endpoints) {
        DROVER_TRY(const auto parsed, parse_endpoint(endpoint));
        secure |= parsed.second;
        DROVER_CHECK(client->connect(endpoint));
    }
    if (!secure && !(o.ca_file + o.cert_file).empty())
        return make_error(
            Code::InvalidArgument,
            "etcd: there are certificates, but no endpoint uses them: expected https://, found {}",
            o.endpoints.front());
    return client;
}

Client::~Client() {
    stop();
}

// Connects to an etcd endpoint. Reads the TLS certificate files on every call, since they may have been
// renewed.
Result<std::shared_ptr<Client::Connection>> Client::connect(const std::string& endpoint) const {
    DROVER_TRY(const auto parsed, parse_endpoint(endpoint));
    const auto& [address, secure] = parsed;
    auto credentials = grpc::InsecureChannelCredentials();
    if (secure) {
        grpc::SslCredentialsOptions tls;
        for (const auto& [file, text] : {std::pair(&options_.ca_file, &tls.pem_root_certs),
                                         std::pair(&options_.cert_file, &tls.pem_cert_chain),
                                         std::pair(&options_.key_file, &tls.pem_private_key)}) {
            if (file->empty()) continue;
            DROVER_TRY(*text, read_file(*file, kPemBytesMax));
        }
        credentials = grpc::SslCredentials(tls);
    }
    grpc::ChannelArguments arguments;
    // A private subchannel pool avoids inheriting gRPC's reconnect backoff from an earlier connection.
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    arguments.SetMaxReceiveMessageSize(-1);
    const auto channel = grpc::CreateCustomChannel(address, credentials, arguments);
    auto connection = std::make_shared<Connection>();
    connection->endpoint = endpoint;
    connection->kv = rpc::KV::NewStub(channel);
    connection->watch = rpc::Watch::NewStub(channel);
    connection->lease = rpc::Lease::NewStub(channel);
    connection->auth = rpc::Auth::NewStub(channel);
    return connection;
}

Result<std::shared_ptr<Client::Connection>> Client::connection() {
    const std::lock_guard lock(mutex_);
    if (!connection_) {
        DROVER_TRY(connection_, connect(options_.endpoints[next_]));
    }
    return connection_;
}

// Moves to the next endpoint, and cancels the calls that still wait for the unresponsive one.
void Client::fail_over(const std::shared_ptr<Connection>& connection) {
    const std::lock_guard lock(mutex_);
    if (connection_ != connection) return;
    connection_.reset();
    next_ = (next_ + 1) % options_.endpoints.size();
    for (auto* call : calls_)
        if (call->connection == connection) call->context.TryCancel();
}

void Client::stop() {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    for (auto* call : calls_) call->context.TryCancel();
}

void Client::end_watch() {
    const std::lock_guard lock(mutex_);
    for (auto* call : calls_)
        if (call->watches) call->context.TryCancel();
}

Error Client::error(const Connection& connection, const grpc::Status& status) const {
    auto text = fmt::format("etcd at {}: {}", connection.endpoint, status.error_message());
    for (const char* closed :
         {"Endpoint read failed", "Socket closed", "Connection reset by peer", "Broken pipe", "Wrap failed"})
        if (text.find(closed) != std::string::npos && text.find("failed to connect") != std::string::npos)
            text += "; it may require https or a trusted client certificate";
    switch (status.error_code()) {
        case grpc::StatusCode::RESOURCE_EXHAUSTED:
        case grpc::StatusCode::INVALID_ARGUMENT:
        case grpc::StatusCode::PERMISSION_DENIED:
        case grpc::StatusCode::UNAUTHENTICATED:
        case grpc::StatusCode::OUT_OF_RANGE:
        case grpc::StatusCode::NOT_FOUND:
        case grpc::StatusCode::FAILED_PRECONDITION:
            return {static_cast<Code>(status.error_code()), text};
        default:
            return {Code::Unavailable, text};
    }
}

template <class Response, class Request, class Method>
Result<Response> Client::send(const std::shared_ptr<Connection>& connection, const std::string& token,
                              const Request& request, Method method, bool after_stop) {
    Call call(*this, connection);
    if (!token.empty()) call.context.AddMetadata("token", token);
    const auto stopped = [&] {
        const std::lock_guard lock(mutex_);
        return stopped_ && !after_stop;
    };
    if (stopped()) return shutdown_error();
    call.context.set_deadline(deadline_in(kCallTimeoutNs));
    Response response;
    const grpc::Status status = method(*connection, &call.context, request, &response);
    if (status.ok()) return response;
    if (stopped()) return shutdown_error();
    auto failed = error(*connection, status);
    if (failed.code() == Code::Unavailable) fail_over(connection);
    return failed;
}

// Returns the connection's token, logging in first if necessary.
Result<std::string> Client::token(const std::shared_ptr<Connection>& connection, bool after_stop) {
    if (options_.username.empty()) return std::string();
    if (const std::lock_guard lock(mutex_); connection->token) return *connection->token;
    rpc::AuthenticateRequest request;
    request.set_name(options_.username);
    request.set_password(options_.password);
    const auto authenticate = [](auto& to, auto* context, auto& message, auto* response) {
        return to.auth->Authenticate(context, message, response);
    };
    auto login = send<rpc::AuthenticateResponse>(connection, "", request, authenticate, after_stop);
    if (!login && !login.error().message().ends_with("authentication is not enabled"))
        return std::move(login).error().context(fmt::format("log in as {:?}", options_.username));
    const std::lock_guard lock(mutex_);
    connection->token = login ? login->token() : "";
    return *connection->token;
}

void Client::forget_token(Connection& connection) {
    const std::lock_guard lock(mutex_);
    connection.token.reset();
}

template <class Response, class Request, class Method>
Result<Response> Client::unary(const Request& request, Method method, bool after_stop) {
    DROVER_TRY(const auto connection, this->connection());
    for (bool last = options_.username.empty();; last = true) {
        DROVER_TRY(const auto current, token(connection, after_stop));
        auto response = send<Response>(connection, current, request, method, after_stop);
        if (response || last || !needs_new_token(response.error())) return response;
        forget_token(*connection);  // the rejected request had no effect, so it can be repeated
    }
}

Result<rpc::RangeResponse> Client::call(const rpc::RangeRequest& request) {
    return unary<rpc::RangeResponse>(request, [](auto& to, auto* context, auto& message, auto* response) {
        return to.kv->Range(context, message, response);
    });
}

Result<rpc::TxnResponse> Client::call(const rpc::TxnRequest& request) {
    return unary<rpc::TxnResponse>(request, [](auto& to, auto* context, auto& message, auto* response) {
        return to.kv->Txn(context, message, response);
    });
}

Result<rpc::CompactionResponse> Client::call(const rpc::CompactionRequest& request) {
    return unary<rpc::CompactionResponse>(request,
                                          [](auto& to, auto* context, auto& message, auto* response) {
                                              return to.kv->Compact(context, message, response);
                                          });
}

Result<rpc::LeaseGrantResponse> Client::call(const rpc::LeaseGrantRequest& request) {
    return unary<rpc::LeaseGrantResponse>(request,
                                          [](auto& to, auto* context, auto& message, auto* response) {
                                              return to.lease->LeaseGrant(context, message, response);
                                          });
}

Result<rpc::LeaseRevokeResponse> Client::call(const rpc::LeaseRevokeRequest& request) {
    return unary<rpc::LeaseRevokeResponse>(
        request,
        [](auto& to, auto* context, auto& message, auto* response) {
            return to.lease->LeaseRevoke(context, message, response);
        },
        true);
}

// etcd offers keep-alive only as a stream. Each renewal uses a new one.
Result<rpc::LeaseKeepAliveResponse> Client::call(const rpc::LeaseKeepAliveRequest& request) {
    return unary<rpc::LeaseKeepAliveResponse>(
        request, [](auto& to, auto* context, auto& message, auto* response) {
            const auto stream = to.lease->LeaseKeepAlive(context);
            const bool answered = stream->Write(message) && stream->Read(response);
            if (answered) context->TryCancel();
            const auto status = stream->Finish();
            return answered ? grpc::Status::OK : status;
        });
}

Error Client::watch(const rpc::WatchCreateRequest& request,
                    const std::function<bool(rpc::WatchResponse)>& sink) {
    auto connected = connection();
    if (!connected) return std::move(connected).error();
    auto current = token(*connected, false);
    if (!current) return std::move(current).error();
    Call call(*this, *connected, true);
    if (!current->empty()) call.context.AddMetadata("token", *current);
    {
        const std::lock_guard lock(mutex_);
        if (stopped_) return shutdown_error();
    }
    call.context.AddMetadata("hasleader",
                             "true");  // etcd ends the watch if it loses its quorum
    const auto stream = (*connected)->watch->Watch(&call.context);
    rpc::WatchRequest create;
    *create.mutable_create_request() = request;
    rpc::WatchResponse response;
    std::string why;
    bool continues = stream->Write(create);
    while (continues && stream->Read(&response)) {
        if (response.canceled())
            why = fmt::format("etcd has ended a watch: {}", response.compact_revision() > 0
                                                                ? "its history is compacted"
                                                                : response.cancel_reason());
        continues = !response.canceled() && sink(std::move(response));
        response.Clear();
    }
    call.context.TryCancel();
    const auto status = stream->Finish();
    if (!why.empty()) forget_token(**connected);  // etcd reports an expired token by cancelling the watch
    const std::lock_guard lock(mutex_);
    if (stopped_) return shutdown_error();
    return why.empty() ? error(**connected, status) : Error(Code::Unavailable, why);
}

}  // namespace drover::server::etcd
