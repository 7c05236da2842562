// SPDX-License-Identifier: Apache-2.0
// What routes share: query parameters -> QueryOptions, asking the cluster and answering with its messages and
// headers, bodies -> messages. For routes/*.cpp only (needs the generated headers).
#pragma once
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "api/server/exchange.h"
#include "api/server/services.h"
#include "model/json/json.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::api {

using Headers = std::vector<std::pair<std::string, std::string>>;

// region, namespace, index, wait, stale, prefix, per_page, next_token, filter, reverse, token. On a bad value
// it answers 400 and returns false.
bool read_query(const ExchangePtr& exchange, cluster::QueryOptions& query);
// For questions that have nothing but a region.
cluster::StatusRequest about_region(const ExchangePtr& exchange);
// The same for writes: what the query says wins over what the body said of region and namespace.
void read_write(const ExchangePtr& exchange, cluster::WriteOptions& write);

Headers meta_headers(const cluster::QueryMeta& meta);

// The body as a message. Answers 400 and returns false when it is empty, no JSON, or of the wrong types.
bool read_body(const ExchangePtr& exchange, google::protobuf::Message& message);
bool read_flag(const ExchangePtr& exchange, std::string_view name, bool& value);

// Handlers for what clients ask about and drover does not have: the list is empty (and may be waited on like any
// other), or the request is refused.
void no_items(const ExchangePtr& exchange);
void not_supported(const ExchangePtr& exchange);

// The callback of ask(). A subclass compiles to much less code than a std::function.
class Continuation {
 public:
    virtual ~Continuation() = default;
    virtual void run(const ExchangePtr& exchange, google::protobuf::Message& response) = 0;
};

// Calls an RPC. Errors go to `on_error`, or to Exchange::fail() if that is null. `then` runs on the thread
// that delivers the response, so that encoding a long reply does not delay the I/O threads.
void ask(const ExchangePtr& exchange, const google::protobuf::MethodDescriptor& method,
         std::shared_ptr<const google::protobuf::Message> request, std::unique_ptr<Continuation> then,
         ErrorHandler on_error);

template <class Response, class Req, class Then>
void ask(const ExchangePtr& exchange, std::string_view method, Req request, Then then,
         ErrorHandler on_error = nullptr) {
    struct Typed final : Continuation {
        explicit Typed(Then&& moved) : callback(std::move(moved)) {}
        void run(const ExchangePtr& on, google::protobuf::Message& response) override {
            callback(on, static_cast<Response&>(response));
        }
        Then callback;
    };
    ask(exchange, ports::cluster_method<Req, Response>(method), ports::share_request<Req>(std::move(request)),
        std::unique_ptr<Continuation>(new Typed(std::move(then))), on_error);
}

// For `then` above: the cluster's answer, which is the API's too.
template <class Response>
void answer_read(const ExchangePtr& on, const Response& response) {
    on->reply_json(model::json::encode(response), meta_headers(response.meta()));
}
// The same without meta_headers().
void answer_json(const ExchangePtr& on, const google::protobuf::Message& response);
// An empty reply.
void answer_done(const ExchangePtr& on, const google::protobuf::Message& response);

// Asks for a list and answers with an array. A long one takes its time to write, so that is done by the
// thread that brings it, not by those that serve every connection.
template <class Response, class Req, class Item>
void answer_list(const ExchangePtr& exchange, std::string_view method, Req request,
                 const google::protobuf::RepeatedPtrField<Item>& (Response::*field)() const) {
    ask<Response>(exchange, method, std::move(request), [field](const ExchangePtr& on, Response& response) {
        on->reply_json(model::json::encode_list((response.*field)()), meta_headers(response.meta()));
    });
}

}  // namespace drover::api
