// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/authorizer.h"

#include "proto/cluster/cluster.pb.h"
#include "proto/cluster/policy.pb.h"

namespace drover::server {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

const std::string& Authorizer::Field::of(const Message& request) const {
    static const std::string kNone;
    if (!text) return kNone;
    const auto& message = part ? request.GetReflection()->GetMessage(request, part) : request;
    std::string unused;  // scratch space that protobuf does not use for plain string fields
    return message.GetReflection()->GetStringReference(message, text, &unused);
}

Authorizer::Field Authorizer::find(const Descriptor& request, std::initializer_list<const char*> parts,
                                   const char* name) {
    const auto text_in = [&](const Descriptor& message) -> const FieldDescriptor* {
        const auto* field = message.FindFieldByName(name);
        return field && !field->is_repeated() && field->cpp_type() == FieldDescriptor::CPPTYPE_STRING
                   ? field
                   : nullptr;
    };
    for (const char* part : parts) {
        if (!*part) {
            if (const auto* text = text_in(request)) return {nullptr, text};
            continue;
        }
        const auto* field = request.FindFieldByName(part);
        if (!field || field->is_repeated() || !field->message_type()) continue;
        if (const auto* text = text_in(*field->message_type())) return {field, text};
    }
    return {};
}

Authorizer::Authorizer(const google::protobuf::MethodDescriptor& method) {
    const auto& policy = method.options().GetExtension(cluster::policy);
    const auto need = acl::RequiredCapability::parse(policy.right());
    DROVER_ASSERT(need.has_value());
    need_ = *need;
    method_ = method.service()->name() + "." + method.name();
    of_object_ = policy.in() == cluster::OBJECTS;
    lists_ = method.output_type() == cluster::AllocListResponse::descriptor();
    const auto& request = *method.input_type();
    secret_ = find(request, {"query", "write", ""}, "auth_token");
    proves_itself_ = request.FindFieldByName("secret_id") || request.FindFieldByName("node");
    const auto of_options = find(request, {"query", "write"}, "namespace");
    const auto of_job = find(request, {"job"}, "namespace"),
               of_variable = find(request, {"variable"}, "namespace");
    namespaces_[0] = of_job.text ? of_job : of_options;
    namespaces_[1] = of_job.text ? of_options : of_variable;
    path_ = find(request, {"variable", ""}, "path");
    alloc_ = find(request, {""}, "alloc_id");
    eval_ = find(request, {""}, "eval_id");
    deployment_ = find(request, {""}, "deployment_id");
    node_ = find(request, {""}, "node_id");
}

std::string_view Authorizer::asked_namespace(const Message& request) const {
    for (const auto& field : namespaces_)
        if (const auto& name = field.of(request); !name.empty()) return name;
    return "default";
}

Status Authorizer::may(const Caller& caller, const State& state, const Message& request) const {
    if (need_.open || need_.each || caller.rights.management()) return {};
    if (need_.client && (caller.node || proves_itself_)) return {};
    if (caller.node && may_as_node(*caller.node, request)) return {};
    if (need_.scope == acl::Scope::Variables) return may_use_variable(caller, request);

    auto need = need_;
    if (const auto* end = dynamic_cast<const cluster::JobDeregisterRequest*>(&request); end && end->purge())
        need.any_of &= ~*acl::capability(acl::Scope::Namespace, "deregister-job");
    const auto asked = asked_namespace(request);
    const bool here =
        asked == "*" ? caller.rights.may_in_any_namespace(need) : caller.rights.may(need, asked);
    if (need_.workload && caller.workload) return {};
    if (need_.workload && asked == "*") return {};  // a service list, which ListFilter restricts
    if (!of_object_) return here ? Status() : permission_denied();
    const std::string* of = nullptr;
    std::string_view what;
    const auto alloc = state.alloc(alloc_.of(request));
    const auto eval = state.eval(eval_.of(request));
    const auto deployment = state.deployment(deployment_.of(request));
    if (alloc) of = &alloc->alloc->namespace_(), what = "alloc";
    if (eval) of = &eval->namespace_(), what = "eval";
    if (deployment) of = &deployment->namespace_(), what = "deployment";
    if (of && caller.rights.may(need_, *of)) return {};
    if (!here) return permission_denied();
    // An object in an unreadable namespace must look the same as one that does not exist.
    return of && !lists_ ? Status(make_error(Code::NotFound, "{} not found", what)) : Status();
}

// List requests have no path. They are filtered rather than denied.
Status Authorizer::may_use_variable(const Caller& caller, const Message& request) const {
    const auto& path = path_.of(request);
    if (path.empty()) return {};
    auto what = need_.any_of;
    if (const auto* write = dynamic_cast<const cluster::VariableWriteRequest*>(&request))
        what =
            *acl::capability(acl::Scope::Variables,
                             write->action() == cluster::VariableWriteRequest::DELETE ? "destroy" : "write");
    return caller.rights.may_use_variable(what, asked_namespace(request), path) ? Status()
                                                                                : permission_denied();
}

// Allows the operator RPCs that a client agent needs: Node.List for DNS, and the others for
// drain_on_shutdown.
bool Authorizer::may_as_node(const model::Node& node, const Message& request) const {
    // Node.Allocations filters its results
    if (method_ == "Node.List" || method_ == "Node.Allocations") return true;
    if (node_.of(request) != node.id()) return false;
    const auto* drain = dynamic_cast<const cluster::NodeUpdateDrainRequest*>(&request);
    return drain ? drain->has_drain_spec() : method_ == "Node.Get";
}

}  // namespace drover::server
