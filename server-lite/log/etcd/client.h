// SPDX-License-Identifier: Apache-2.0
// A thread-safe etcd client that uses one endpoint until it stops responding, and then fails over to the
// next. A call blocks until the response, its deadline, or stop().
//
// The error code says whether the request took effect:
//   Cancelled    stop() was called; the request may have taken effect
//   Unavailable  no response; the request may have taken effect, or may do so later
//   any other    etcd rejected the request, which had no effect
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

struct ConnectionOptions {
    std::vector<std::string> endpoints;        // http://host:port or https://host:port
    std::string ca_file, cert_file, key_file;  // PEM; without `ca_file`, the system's CAs are trusted
    std::string username = {}, password = {};  // empty: no password authentication
};

class Client {
 public:
    static constexpr int64_t kCallTimeoutNs = 2 * kSecond;

    // Validates the options. The connection is made on first use.
    static Result<std::unique_ptr<Client>> open(ConnectionOptions options);
    ~Client();

    Result<rpc::RangeResponse> call(const rpc::RangeRequest& request);
    Result<rpc::TxnResponse> call(const rpc::TxnRequest& request);
    Result<rpc::CompactionResponse> call(const rpc::CompactionRequest& request);
    Result<rpc::LeaseGrantResponse> call(const rpc::LeaseGrantRequest& request);
    Result<rpc::LeaseKeepAliveResponse> call(const rpc::LeaseKeepAliveRequest& request);
    Result<rpc::LeaseRevokeResponse> call(const rpc::LeaseRevokeRequest& request);  // also works after stop()

    // Passes each response to `sink`, and returns why the watch ended. It also ends on failover to another
    // endpoint, and when `sink` returns false.
    Error watch(const rpc::WatchCreateRequest& request, const std::function<bool(rpc::WatchResponse)>& sink);
    void end_watch();

    // Cancels all calls and rejects later ones.
    void stop();

 private:
    struct Connection;
    class Call;

    explicit Client(ConnectionOptions options) : options_(std::move(options)) {}
    Result<std::shared_ptr<Connection>> connect(const std::string& endpoint) const;
    Result<std::shared_ptr<Connection>> connection();
    void fail_over(const std::shared_ptr<Connection>& connection);
    template <class Response, class Request, class Method>
    Result<Response> unary(const Request& request, Method method, bool after_stop = false);
    template <class Response, class Request, class Method>
    Result<Response> send(const std::shared_ptr<Connection>& connection, const std::string& token,
                          const Request& request, Method method, bool after_stop);
    Result<std::string> token(const std::shared_ptr<Connection>& connection, bool after_stop);
    void forget_token(Connection& connection);
    Error error(const Connection& connection, const grpc::Status& status) const;

    const ConnectionOptions options_;
    std::mutex mutex_;
    size_t next_ = 0;  // index of the endpoint to use
    std::shared_ptr<Connection> connection_;
    std::set<Call*> calls_;
    bool stopped_ = false;
};

}  // namespace drover::server::etcd
