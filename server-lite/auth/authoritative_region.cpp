// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/authoritative_region.h"

#include "proto/cluster/access.pb.h"
#include "proto/cluster/home.pb.h"
#include "proto/cluster/login.pb.h"

namespace drover::server {
namespace {

template <class Request>
const Request* as(const google::protobuf::Message& request) {
    return dynamic_cast<const Request*>(&request);
}

bool gives_global_tokens(const State& state, const std::string& method) {
    const auto found = state.auth_methods.get(method);
    return found && found->token_locality() == "global";
}

}  // namespace

bool is_for_authoritative(const google::protobuf::MethodDescriptor& method,
                          const google::protobuf::Message& request, const State& state) {
    const auto home = method.options().GetExtension(cluster::home);
    if (home != cluster::AUTHORITATIVE_IF_GLOBAL) return home == cluster::AUTHORITATIVE;
    if (const auto* put = as<cluster::PutTokenRequest>(request)) return put->token().global();
    if (const auto* removal = as<cluster::DeleteByNameRequest>(request)) {
        const auto token = state.access_tokens.get(removal->name());
        return token && token->global();
    }
    if (const auto* login = as<cluster::JwtLoginRequest>(request))
        return gives_global_tokens(state, login->auth_method());
    if (const auto* login = as<cluster::OidcUrlRequest>(request))
        return gives_global_tokens(state, login->auth_method());
    const auto* login = as<cluster::OidcCompleteRequest>(request);
    return login && gives_global_tokens(state, login->auth_method());
}

}  // namespace drover::server
