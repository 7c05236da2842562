// SPDX-License-Identifier: Apache-2.0
// Helpers for the /v1/acl routes.
#pragma once
#include "api/server/context.h"
#include "proto/cluster/access.pb.h"

namespace drover::api {

// ACL routes report an invalid request as 400, where the rest of the API uses 500.
inline void fail_acl(const ExchangePtr& exchange, const Error& error) {
    switch (error.code()) {
        case Code::InvalidArgument:
        case Code::FailedPrecondition:
            return exchange->fail(400, error.message());
        case Code::Unauthenticated:  // a login was rejected
            return exchange->fail(401, error.message());
        case Code::Aborted:  // the identity provider is unreachable
            return exchange->fail(502, error.message());
        default:
            exchange->fail(error);
    }
}

template <class Response, class Request>
void call_acl(const ExchangePtr& exchange, std::string_view method, Request request,
              std::function<void(const ExchangePtr&, const Response&)> then) {
    ports::call<Response>(
        exchange->cluster(), method, std::move(request),
        [exchange, then = std::move(then)](const Result<Response>& response) {
            response ? then(exchange, *response) : fail_acl(exchange, response.error());
        },
        exchange->cancel);
}

template <class Response, class Item>
void list_acl(const ExchangePtr& exchange, std::string_view method,
              const google::protobuf::RepeatedPtrField<Item>& (Response::*items)() const) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    call_acl<Response>(
        exchange, method, std::move(request), [items](const ExchangePtr& on, const Response& response) {
            on->reply_json(model::json::encode_list((response.*items)()), meta_headers(response.meta()));
        });
}

// Responds with the ACL object whose name or ID is `name`. If there is none, responds with 404 and the
// message `what`.
template <class Response, class Row>
void get_acl(const ExchangePtr& exchange, std::string_view method, const std::string& name,
             std::string_view what, bool (Response::*has)() const, const Row& (Response::*row)() const) {
    cluster::NameRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_name(name);
    call_acl<Response>(exchange, method, std::move(request),
                       [what, has, row](const ExchangePtr& on, const Response& response) {
                           if (!(response.*has)()) return on->fail(404, what, meta_headers(response.meta()));
                           on->reply_json(model::json::encode((response.*row)()),
                                          meta_headers(response.meta()));
                       });
}

inline void answer_done(const ExchangePtr& on, const cluster::WriteMeta&) {
    on->reply_empty();
}

inline void remove_acl(const ExchangePtr& exchange, std::string_view method) {
    cluster::DeleteByNameRequest request;
    read_write(exchange, *request.mutable_write());
    request.set_name(exchange->args[0]);
    call_acl<cluster::WriteMeta>(exchange, method, std::move(request), answer_done);
}

// Calls a write RPC and responds with the object that it returns.
template <class Response, class Row, class Request>
void write_acl(const ExchangePtr& exchange, std::string_view method, Request request,
               const Row& (Response::*row)() const) {
    call_acl<Response>(exchange, method, std::move(request),
                       [row](const ExchangePtr& on, const Response& made) {
                           on->reply_json(model::json::encode((made.*row)()));
                       });
}

}  // namespace drover::api
