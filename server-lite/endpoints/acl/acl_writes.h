// SPDX-License-Identifier: Apache-2.0
// Helpers shared by the ACL, login and namespace endpoints, whose writes respond with the written row.
#pragma once
#include <algorithm>

#include "proto/cluster/access.pb.h"
#include "server-lite/endpoints/endpoints.h"

namespace drover::server {

constexpr size_t kTokenNameMax = 256;

inline Error invalid(std::string text) {
    return Error(Code::InvalidArgument, std::move(text));
}

inline Status enabled(const Core& core) {
    if (core.resolver.enabled()) return {};
    return invalid("ACL support disabled");
}

template <class Response>
using Reply = std::function<void(Result<Response>)>;

inline void put_into(cmd::Command& command, cmd::AccessChange change) {
    *command.mutable_access_change() = std::move(change);
}
inline void put_into(cmd::Command& command, cmd::LoginChange change) {
    *command.mutable_login_change() = std::move(change);
}
inline void put_into(cmd::Command& command, cmd::NamespaceChange change) {
    *command.mutable_namespace_change() = std::move(change);
}
inline cluster::WriteMeta written_meta(uint64_t index) {
    cluster::WriteMeta meta;
    meta.set_index(index);
    return meta;
}

// Proposes the change, and responds with `then(index)` once it is applied.
template <class Response, class Change>
void propose_change(Core& core, const cluster::WriteOptions& write, Change change, Reply<Response> done,
                    std::function<Response(uint64_t index)> then) {
    cmd::Command command;
    command.set_request_id(write.request_id());
    put_into(command, std::move(change));
    core.propose(std::move(command),
                 [done = std::move(done), then = std::move(then)](Result<uint64_t> index) {
                     if (!index) return done(std::move(index).error());
                     done(then(*index));
                 });
}
template <class Change>
void propose_change(Core& core, const cluster::WriteOptions& write, Change change,
                    Reply<cluster::WriteMeta> done) {
    propose_change<cluster::WriteMeta>(core, write, std::move(change), std::move(done), written_meta);
}

// Returns a response with the row that the log entry at `index` wrote.
template <class Response, class T>
Response written_at(const State& state, uint64_t index, typename T::Row* (Response::*row)()) {
    Response response;
    response.mutable_meta()->set_index(index);
    state.of<T>().each([&](std::string_view, const RowPtr<T>& one) {
        if (one->modify_index() == index) *(response.*row)() = *one;
    });
    return response;
}
inline cluster::TokenResponse token_at(const State& state, uint64_t index) {
    return written_at<cluster::TokenResponse, AccessTokens>(state, index,
                                                            &cluster::TokenResponse::mutable_token);
}

}  // namespace drover::server
