// SPDX-License-Identifier: Apache-2.0
// What the routes below /v1/acl share.
#pragma once
#include "api/server/context.h"
#include "proto/cluster/access.pb.h"

namespace drover::api {

// What is wrong with a request is 400 here, where the rest of the API has 500.
inline void refuse_access(const ExchangePtr& exchange, const Error& error) {
    switch (error.code()) {
        case Code::InvalidArgument:
        case Code::FailedPrecondition:
            return exchange->fail(400, error.message());
        case Code::Unauthenticated:  // of a login
            return exchange->fail(401, error.message());
        case Code::Aborted:  // its provider cannot be asked
            return exchange->fail(502, error.message());
        default:
            exchange->fail(error);
    }
}

template <class Response, class Request>
void ask_access(const ExchangePtr& exchange, std::string_view method, Request request,
                std::function<void(const ExchangePtr&, const Response&)> then) {
    ports::call<Response>(
        exchange->cluster(), method, std::move(request),
        [exchange, then = std::move(then)](const Result<Response>& response) {
            response ? then(exchange, *response) : refuse_access(exchange, response.error());
        },
        exchange->cancel);
}

template <class Response, class Item>
void list_access(const ExchangePtr& exchange, std::string_view method,
                 const google::protobuf::RepeatedPtrField<Item>& (Response::*items)() const) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    ask_access<Response>(
        exchange, method, std::move(request), [items](const ExchangePtr& on, const Response& response) {
            on->reply_json(model::json::encode_list((response.*items)()), meta_headers(response.meta()));
        });
}

// One row by its name or id; `what` is not found.
template <class Response, class Row>
void get_access(const ExchangePtr& exchange, std::string_view method, const std::string& name,
                std::string_view what, bool (Response::*has)() const, const Row& (Response::*row)() const) {
    cluster::NameRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_name(name);
    ask_access<Response>(exchange, method, std::move(request),
                         [what, has, row](const ExchangePtr& on, const Response& response) {
                             if (!(response.*has)())
                                 return on->fail(404, what, meta_headers(response.meta()));
                             on->reply_json(model::json::encode((response.*row)()),
                                            meta_headers(response.meta()));
                         });
}

inline void answer_done(const ExchangePtr& on, const cluster::WriteMeta&) {
    on->reply_empty();
}

inline void remove_access(const ExchangePtr& exchange, std::string_view method) {
    cluster::DeleteByNameRequest request;
    read_write(exchange, *request.mutable_write());
    request.set_name(exchange->args[0]);
    ask_access<cluster::WriteMeta>(exchange, method, std::move(request), answer_done);
}

// Of calls that answer with the row they have written.
template <class Response, class Row, class Request>
void write_access(const ExchangePtr& exchange, std::string_view method, Request request,
                  const Row& (Response::*row)() const) {
    ask_access<Response>(
        exchange, method, std::move(request), [row](const ExchangePtr& on, const Response& made) {
            on->reply_json(model::json::encode((made.*row)()), index_header(made.meta().index()));
        });
}

}  // namespace drover::api
