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

// Asks the cluster; errors are answered, a result reaches `then` on the thread that brings it: those that
// serve the connections have no time to write long answers.
void ask(const ExchangePtr& exchange, const google::protobuf::MethodDescriptor& method,
         std::shared_ptr<const google::protobuf::Message> request,
         std::function<void(const ExchangePtr&, google::protobuf::Message&)> then);

template <class Response, class Req, class Then>
void ask(const ExchangePtr& exchange, std::string_view method, Req request, Then then) {
    ask(exchange, ports::cluster_method<Req, Response>(method),
        std::make_shared<const Req>(std::move(request)),
        [then = std::move(then)](const ExchangePtr& on, google::protobuf::Message& response) mutable {
            then(on, static_cast<Response&>(response));
        });
}

// For `then` above: the cluster's answer, which is the API's too.
template <class Response>
void answer_read(const ExchangePtr& on, const Response& response) {
    on->reply_json(model::json::encode(response), meta_headers(response.meta()));
}
template <class Response>
void answer_written(const ExchangePtr& on, const Response& response) {
    on->reply_json(model::json::encode(response));
}

// Asks for a list and answers with an array. A long one takes its time to write, so that is done by the
// thread that brings it, not by those that serve every connection.
template <class Response, class Req, class Item>
void answer_list(const ExchangePtr& exchange, std::string_view method, Req request,
                 const google::protobuf::RepeatedPtrField<Item>& (Response::*field)() const) {
    ports::call<Response>(
        exchange->cluster(), method, std::move(request),
        [exchange, field](Result<Response> response) {
            if (!response) return exchange->fail(response.error());
            exchange->reply_json(model::json::encode_list(((*response).*field)()),
                                 meta_headers(response->meta()));
        },
        exchange->cancel);
}

}  // namespace drover::api
