// SPDX-License-Identifier: Apache-2.0
// Client: calls of etcd's API, to one endpoint as long as it answers, then to the next. Used by the rest of
// this folder, from several threads.
//
// A call blocks until its answer has come, its time is up, or stop(). An error says in its code what is
// known:
//   ResourceExhausted, InvalidArgument, PermissionDenied, Unauthenticated, OutOfRange, NotFound,
//   FailedPrecondition
//                       etcd has refused it: nothing was done
//   Cancelled           stop() was called; it may have been done
//   Unavailable         no answer: it may have been done, or be done later
#pragma once
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "proto/etcd/rpc.pb.h"

namespace grpc {
class ClientContext;
class Status;
}  // namespace grpc

namespace drover::server::etcd {

namespace rpc = ::etcdserverpb;

struct ClientOptions {
    std::vector<std::string> endpoints;        // http://host:port or https://host:port
    std::string ca_file, cert_file, key_file;  // PEM; without `ca_file` the system's authorities count
};

class Client {
 public:
    static constexpr int64_t kAnswerNs = 2 * kSecond;

    // Does not connect yet. Errors are about the options.
    static Result<std::unique_ptr<Client>> open(ClientOptions options);
    ~Client();

    Result<rpc::RangeResponse> call(const rpc::RangeRequest& request);
    Result<rpc::TxnResponse> call(const rpc::TxnRequest& request);
    Result<rpc::CompactionResponse> call(const rpc::CompactionRequest& request);
    Result<rpc::LeaseGrantResponse> call(const rpc::LeaseGrantRequest& request);
    Result<rpc::LeaseKeepAliveResponse> call(const rpc::LeaseKeepAliveRequest& request);
    Result<rpc::LeaseRevokeResponse> call(const rpc::LeaseRevokeRequest& request);  // after stop() too

    // Hands each response to `sink` until the watch ends, which is always an error. Also ends when another
    // endpoint takes the place of its own, and when `sink` returns false.
    Error watch(const rpc::WatchCreateRequest& request, const std::function<bool(rpc::WatchResponse)>& sink);
    void end_watch();

    // Ends all calls; later ones are refused.
    void stop();

 private:
    struct Connection;
    class Call;

    explicit Client(ClientOptions options) : options_(std::move(options)) {}
    Result<std::shared_ptr<Connection>> connect(const std::string& endpoint) const;
    Result<std::shared_ptr<Connection>> connection();
    void leave(const std::shared_ptr<Connection>& connection);
    template <class Request, class Response, class Method>
    Result<Response> unary(const Request& request, Method method, bool after_stop = false);
    Error error(const Connection& connection, const grpc::Status& status) const;

    const ClientOptions options_;
    std::mutex mutex_;
    size_t next_ = 0;  // endpoint
    std::shared_ptr<Connection> connection_;
    std::set<Call*> calls_;
    bool stopped_ = false;
};

}  // namespace drover::server::etcd
