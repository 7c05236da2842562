// SPDX-License-Identifier: Apache-2.0
// Judge: whether a caller may have a call answered, by what the method says of itself (cluster/policy.proto).
// The door asks one for each method, so that no endpoint has to think of it; those whose right is `each`
// judge piece by piece. What a list shows is Sight's business.
#pragma once
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include "server-lite/auth/token_resolver.h"

namespace drover::server {

class Authorizer {
 public:
    using Message = google::protobuf::Message;

    explicit Authorizer(const google::protobuf::MethodDescriptor& method);
    bool open() const { return need_.open; }  // nobody is refused, whatever the secret
    const std::string& secret(const Message& request) const { return secret_.of(request); }
    // PermissionDenied; or NotFound, for an object that the caller may know nothing of.
    Status may(const Caller& caller, const State& state, const Message& request) const;

 private:
    // A text of a request, which may stand in a part of it.
    struct Field {
        const std::string& of(const Message& request) const;
        const google::protobuf::FieldDescriptor* part = nullptr;
        const google::protobuf::FieldDescriptor* text = nullptr;  // null: always empty
    };
    static Field find(const google::protobuf::Descriptor& request, std::initializer_list<const char*> parts,
                      const char* name);
    std::string_view asked_namespace(const Message& request) const;
    Status may_use_variable(const Caller& caller, const Message& request) const;
    bool may_as_node(const model::Node& node, const Message& request) const;

    std::string method_;  // "Node.Get"
    acl::RequiredCapability need_;
    bool of_object_;      // its namespace counts, not that of the request
    bool lists_;          // what belongs to the object: nothing, where there is none
    bool proves_itself_;  // a client's call that has its secret, which the endpoint looks at
    Field secret_, path_, alloc_, eval_, deployment_, node_;
    Field namespaces_[2];  // the first that is not empty counts, as for the endpoint
};

}  // namespace drover::server
