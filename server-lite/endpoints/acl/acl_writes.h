// SPDX-License-Identifier: Apache-2.0
// Helpers shared by the ACL, login and namespace endpoints.
#pragma once
#include <algorithm>

#include "base/error_reason.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/access.pb.h"
#include "server-lite/endpoints/common.h"

namespace drover::server {

inline Error invalid(std::string text) {
    return Error(Code::InvalidArgument, std::move(text));
}

inline Status require_acls(const Replica& replica) {
    if (replica.options.config->acl().enabled()) return {};
    return with_reason(invalid("ACL support disabled"), ErrorReason::AclDisabled);
}

inline void put_into(cmd::Command& command, cmd::AccessChange change) {
    *command.mutable_access_change() = std::move(change);
}
inline void put_into(cmd::Command& command, cmd::LoginChange change) {
    *command.mutable_login_change() = std::move(change);
}
inline void put_into(cmd::Command& command, cmd::NamespaceChange change) {
    *command.mutable_namespace_change() = std::move(change);
}

// Proposes the change, and responds with `then(state, index)` once it is applied.
template <class Response, class Change>
void propose_change(Replica& replica, const cluster::WriteOptions& write, Change change, Reply<Response> done,
                    std::function<Response(const State&, uint64_t index)> then) {
    auto command = command_for(write);
    put_into(command, std::move(change));
    propose_and_reply(replica, std::move(command), std::move(done), std::move(then));
}
template <class Change>
void propose_change(Replica& replica, const cluster::WriteOptions& write, Change change,
                    Reply<cluster::WriteMeta> done) {
    propose_change<cluster::WriteMeta>(replica, write, std::move(change), std::move(done),
                                       [](const State&, uint64_t index) { return written_meta(index); });
}

}  // namespace drover::server
