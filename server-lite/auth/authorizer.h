// SPDX-License-Identifier: Apache-2.0
// Authorizes an RPC against its method's policy option (proto/cluster/policy.proto). RpcRouter runs this
// check before calling an endpoint. Endpoints whose policy is `each` authorize each object themselves, and
// ListFilter filters list results.
#pragma once
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include "proto/cluster/policy.pb.h"
#include "server-lite/auth/token_resolver.h"

namespace drover::server {

class Authorizer {
 public:
    using Message = google::protobuf::Message;

    explicit Authorizer(const google::protobuf::MethodDescriptor& method);
    bool open() const { return required_.open; }  // true if the method needs no token
    const std::string& secret(const Message& request) const { return secret_.get(request); }
    // Fails with PermissionDenied, or with NotFound if the caller must not learn that the object exists.
    Status authorize(const Caller& caller, const State& state, const Message& request) const;

 private:
    // A string field of the request or of one of its submessages.
    struct Field {
        const std::string& get(const Message& request) const;
        const google::protobuf::FieldDescriptor* part = nullptr;
        const google::protobuf::FieldDescriptor* text = nullptr;  // null if the request has no such field
    };
    static Field find(const google::protobuf::Descriptor& request, std::initializer_list<const char*> parts,
                      const char* name);
    std::string_view requested_namespace(const Message& request) const;
    Status check_capability(const Caller& caller, const State& state, const Message& request) const;
    // Applies check_run_access() to the job or allocation that the request names.
    Status check_named_run(const Caller& caller, const State& state, const Message& request) const;
    Status may_use_variable(const Caller& caller, const Message& request) const;
    bool allows_node(const model::Node& node, const Message& request) const;

    std::string method_;  // for example "Node.Get"
    acl::RequiredCapability required_;
    cluster::Unauthorized unauthorized_;
    bool uses_object_namespace_;  // authorize in the target object's namespace, not the request's
    // True if the method lists an object's allocations. For a missing object it returns an empty list, not
    // NotFound.
    bool lists_allocs_;
    bool has_node_secret_;  // the request carries a node secret, which the endpoint verifies
    Field secret_, path_, job_, alloc_, eval_, deployment_, node_;
    // The request's namespace fields. The first non-empty one applies, as it does in the endpoints.
    Field namespaces_[2];
};

}  // namespace drover::server
