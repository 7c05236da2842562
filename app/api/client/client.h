// SPDX-License-Identifier: Apache-2.0
// Client: the blocking HTTP client of the /v1 API: used by the CLI, by tests, and by the API itself to pass a
// request on to the agent that has the allocation. One connection at a time, kept alive between calls; one
// thread. Error texts are those of Nomad's Go client, since people and their scripts know them:
//   Unexpected response code: 404 (job not found)
//   Get "http://127.0.0.1:1/v1/jobs": dial tcp 127.0.0.1:1: connect: connection refused
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error_reason.h"
#include "http/connection.h"
#include "http/proxy.h"
#include "http/tls.h"
#include "http/url.h"

namespace google::protobuf {
class Message;
}

namespace drover::api {

class ServerPool;

using drover::http::escape_segment;
using QueryParams = std::vector<std::pair<std::string, std::string>>;

struct ClientOptions {
    // http://host:port, https://host:port, a comma-separated list of either, or unix:///path; empty:
    // http://127.0.0.1:4646. Requests about the agent itself go only to the first address.
    std::string address;
    std::string region;
    std::string namespace_name;  // empty: the server's default
    std::string token;
    std::string http_auth;  // user[:password]
    drover::http::TlsOptions tls;
    drover::http::ProxyOptions proxy;
    int64_t connect_timeout_ms = 10'000;
    int64_t read_timeout_ms = 360'000;  // between two pieces of an answer; longer than any blocking query
    uint64_t body_bytes_max = 256u << 20;
    // Where all other requests go; see failover.h. If it is null and `address` is a list, create() sets it.
    std::shared_ptr<ServerPool> servers = {};

    // DROVER_ADDR before NOMAD_ADDR, and so on for REGION, NAMESPACE, TOKEN, HTTP_AUTH, CACERT, CAPATH,
    // CLIENT_CERT, CLIENT_KEY, TLS_SERVER_NAME and SKIP_VERIFY; and the proxies that every program reads.
    static ClientOptions from_environment();
};

struct HttpReply {
    int status = 0;
    std::map<std::string, std::string> headers;  // names in lower case
    std::string body;
    bool outcome_unknown = false;  // the write may have been applied, although the status is an error

    uint64_t index() const;  // X-Nomad-Index; 0 when absent
    std::string next_token() const;
    ErrorReason reason() const;  // for an unsuccessful status
};

class Client {
 public:
    // InvalidArgument for an address that is none ("invalid address '...': ...").
    static Result<Client> create(ClientOptions options);
    Client(Client&&) noexcept;
    Client& operator=(Client&&) noexcept;
    ~Client();

    const ClientOptions& options() const;
    // Returns the address of the last request, or else the first one given, without a trailing slash.
    std::string address() const;
    // Returns a client that uses only one server, which responds if any does.
    Client at_available_server() const;

    // `path` starts with /v1 and is already escaped (escape_segment). Any status but 2xx is an Error whose
    // code says which (404 NotFound, 403 PermissionDenied, 400 InvalidArgument, ...) and whose text is
    // Nomad's.
    Result<HttpReply> get(std::string_view path, const QueryParams& query = {});
    Result<HttpReply> put(std::string_view path, std::string_view body, const QueryParams& query = {});
    Result<HttpReply> put_file(std::string_view path, const std::string& file, const QueryParams& query = {},
                               std::map<std::string, std::string> headers = {});
    Result<HttpReply> erase(std::string_view path, const QueryParams& query = {}, std::string body = {});
    // Without a body, with headers of the caller's (names in lower case).
    Result<HttpReply> ask(std::string method, std::string_view path, const QueryParams& query,
                          std::map<std::string, std::string> headers);

    // The same, with the schema's messages as bodies.
    Status get_message(std::string_view path, google::protobuf::Message& out, const QueryParams& query = {});
    Status put_message(std::string_view path, const google::protobuf::Message& in,
                       google::protobuf::Message& out, const QueryParams& query = {});

    // Hands the body over as it comes; `on_data` returns false to stop. Ok at the end of the body or after a
    // stop.
    Status stream(std::string_view path, const QueryParams& query,
                  const std::function<bool(std::string_view)>& on_data,
                  std::map<std::string, std::string> headers = {});

    // For what is no exchange of request and answer: a connection to the address, and the target of a request
    // there with region and namespace in it. With a `target`, the connection is to any server that can serve
    // it.
    Result<drover::http::Connection> dial(std::string_view target = "");
    // Fails if the agent is too old to know a field of `request`, which it would drop. put_message() calls
    // this.
    Status check_agent_knows(const google::protobuf::Message& request);
    std::string target(std::string_view path, const QueryParams& query) const;

    // Any method, any status: what `operator api` and the proxy need. The body is streamed to `on_data` when
    // `on_head` says so (true), else it is in the reply.
    struct RawRequest {
        std::string method;
        std::string target;  // path and query, escaped
        std::map<std::string, std::string> headers;
        std::string body;
        std::string body_path = {};  // not empty: the body is this file
    };
    Result<HttpReply> raw(const RawRequest& request,
                          const std::function<bool(const HttpReply&)>& on_head = nullptr,
                          const std::function<bool(std::string_view)>& on_data = nullptr);

 private:
    struct State;
    explicit Client(std::unique_ptr<State> state);
    std::unique_ptr<State> state_;
};

std::string encode_query(const QueryParams& query);

}  // namespace drover::api
