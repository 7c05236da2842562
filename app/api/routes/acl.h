// SPDX-License-Identifier: Apache-2.0
// Helpers for the /v1/acl routes.
#pragma once
#include "api/server/context.h"
#include "api/server/rpc_route.h"
#include "proto/cluster/access.pb.h"

namespace drover::api {

// ACL routes report an invalid request as 400, where the rest of the API uses 500.
inline void fail_acl(const ExchangePtr& exchange, const Error& error) {
    switch (error.code()) {
        case Code::InvalidArgument:
        case Code::FailedPrecondition:
            return exchange->fail(400, error);
        case Code::Unauthenticated:  // a login was rejected
            return exchange->fail(401, error);
        case Code::Aborted:  // the identity provider is unreachable
            return exchange->fail(502, error);
        default:
            exchange->fail(error);
    }
}

template <class Response, class Request, class Then>
void call_acl(const ExchangePtr& exchange, std::string_view method, Request request, Then then) {
    ask<Response>(exchange, method, std::move(request), std::move(then), fail_acl);
}

template <class Request>
constexpr RpcRoute acl_rpc(const char* method) {
    return rpc<Request>(method).on_error(fail_acl);
}

constexpr RpcRoute list_acl(const char* method) {
    return acl_rpc<cluster::ListRequest>(method);
}

// These two take the object's name or ID from the path.
constexpr RpcRoute get_acl(const char* method) {
    return acl_rpc<cluster::NameRequest>(method).path("name");
}
constexpr RpcRoute remove_acl(const char* method) {
    return acl_rpc<cluster::DeleteByNameRequest>(method).path("name").returns_nothing();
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
