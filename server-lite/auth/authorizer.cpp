// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/authorizer.h"

#include "proto/cluster/cluster.pb.h"
#include "proto/cluster/policy.pb.h"
#include "proto/cluster/runs.pb.h"
#include "server-lite/auth/gang_access.h"
#include "server-lite/auth/run_owner.h"

namespace drover::server {
namespace {

// The endpoint confines the request to the caller's index or gang.
bool requeues_own_run(const Caller& caller, const State& state, std::string_view ns,
                      const google::protobuf::Message& request) {
    const auto own = caller.workload ? state.alloc(caller.workload->alloc_id) : nullptr;
    const auto* control = own ? dynamic_cast<const cluster::RunControlRequest*>(&request) : nullptr;
    return control && control->action() == "requeue" && ns == own->brief.ns &&
           control->job_id() == own->brief.job_id;
}

// Returns true if a gang member reads its own allocation or lists those of its job. The endpoints reduce
// their responses to the gang.
bool looks_up_own_gang(const Caller& caller, const State& state, std::string_view method, std::string_view ns,
                       const google::protobuf::Message& request) {
    if (!caller.workload || (method != "Alloc.Get" && method != "Job.Allocations")) return false;
    const auto own = calling_gang_member(state, caller);
    if (!own) return false;
    if (const auto* get = dynamic_cast<const cluster::AllocGetRequest*>(&request))
        return get->alloc_id() == own->brief.id;
    const auto* list = dynamic_cast<const cluster::JobAllocationsRequest*>(&request);
    return list && ns == own->brief.ns && list->job_id() == own->brief.job_id;
}

}  // namespace

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

const std::string& Authorizer::Field::get(const Message& request) const {
    static const std::string kNone;
    if (!text) return kNone;
    const auto& message = part ? request.GetReflection()->GetMessage(request, part) : request;
    std::string unused;  // scratch space that protobuf does not use for plain string fields
    return message.GetReflection()->GetStringReference(message, text, &unused);
}

Authorizer::Field Authorizer::find(const Descriptor& request, std::initializer_list<const char*> parts,
                                   const char* name) {
    const auto string_field = [&](const Descriptor& message) -> const FieldDescriptor* {
        const auto* field = message.FindFieldByName(name);
        return field && !field->is_repeated() && field->cpp_type() == FieldDescriptor::CPPTYPE_STRING
                   ? field
                   : nullptr;
    };
    for (const char* part : parts) {
        if (!*part) {
            if (const auto* text = string_field(request)) return {nullptr, text};
            continue;
        }
        const auto* field = request.FindFieldByName(part);
        if (!field || field->is_repeated() || !field->message_type()) continue;
        if (const auto* text = string_field(*field->message_type())) return {field, text};
    }
    return {};
}

Authorizer::Authorizer(const google::protobuf::MethodDescriptor& method) {
    const auto& policy = method.options().GetExtension(cluster::policy);
    const auto need = acl::RequiredCapability::parse(policy.right());
    DROVER_ASSERT(need.has_value());
    required_ = *need;
    unauthorized_ = policy.unauthorized();
    method_ = method.service()->name() + "." + method.name();
    uses_object_namespace_ = policy.in() == cluster::OBJECTS;
    lists_allocs_ = method.output_type() == cluster::AllocListResponse::descriptor();
    const auto& request = *method.input_type();
    secret_ = find(request, {"query", "write", ""}, "auth_token");
    has_node_secret_ = request.FindFieldByName("secret_id") || request.FindFieldByName("node");
    const auto options_ns = find(request, {"query", "write"}, "namespace");
    const auto job_ns = find(request, {"job"}, "namespace"),
               variable_ns = find(request, {"variable"}, "namespace");
    namespaces_[0] = job_ns.text ? job_ns : options_ns;
    namespaces_[1] = job_ns.text ? options_ns : variable_ns;
    path_ = find(request, {"variable", ""}, "path");
    job_ = find(request, {""}, "job_id");
    alloc_ = find(request, {""}, "alloc_id");
    eval_ = find(request, {""}, "eval_id");
    deployment_ = find(request, {""}, "deployment_id");
    node_ = find(request, {""}, "node_id");
}

std::string_view Authorizer::requested_namespace(const Message& request) const {
    for (const auto& field : namespaces_)
        if (const auto& name = field.get(request); !name.empty()) return name;
    return "default";
}

Status Authorizer::authorize(const Caller& caller, const State& state, const Message& request) const {
    if (required_.open || required_.each || caller.rights.management()) return {};
    if (required_.client && (caller.node || has_node_secret_)) return {};
    if (caller.node && allows_node(*caller.node, request)) return {};
    if (required_.scope == acl::Scope::Variables) return may_use_variable(caller, request);
    DROVER_CHECK(check_capability(caller, state, request));
    return needs_run_access(required_) ? check_named_run(caller, state, request) : Status();
}

Status Authorizer::check_named_run(const Caller& caller, const State& state, const Message& request) const {
    const auto record = state.alloc(alloc_.get(request));
    const auto job =
        record ? record->job : state.job(std::string(requested_namespace(request)), job_.get(request));
    return job ? check_run_access(state, caller, *job) : Status();
}

Status Authorizer::check_capability(const Caller& caller, const State& state, const Message& request) const {
    auto need = required_;
    if (const auto* end = dynamic_cast<const cluster::JobDeregisterRequest*>(&request); end && end->purge())
        need.any_of &= ~*acl::capability(acl::Scope::Namespace, "deregister-job");
    const auto requested = requested_namespace(request);
    const bool allowed =
        requested == "*" ? caller.rights.may_in_any_namespace(need) : caller.rights.may(need, requested);
    if (required_.workload && caller.workload) return {};
    if (looks_up_own_gang(caller, state, method_, requested, request)) return {};
    if (requeues_own_run(caller, state, requested, request)) return {};
    // Anyone may list services across all namespaces, because ListFilter removes those that the caller may
    // not read.
    if (required_.workload && requested == "*") return {};
    if (unauthorized_ == cluster::EMPTY_RESULT) return {};
    if (unauthorized_ == cluster::EMPTY_FOR_WILDCARD && requested == "*") return {};
    if (!uses_object_namespace_) return allowed ? Status() : permission_denied();
    const std::string* object_ns = nullptr;
    std::string_view what;
    const auto alloc = state.alloc(alloc_.get(request));
    const auto eval = state.eval(eval_.get(request));
    const auto deployment = state.deployment(deployment_.get(request));
    if (alloc) object_ns = &alloc->alloc->namespace_(), what = "alloc";
    if (eval) object_ns = &eval->namespace_(), what = "eval";
    if (deployment) object_ns = &deployment->namespace_(), what = "deployment";
    if (object_ns && caller.rights.may(required_, *object_ns)) return {};
    if (!allowed) return permission_denied();
    // An object in an unreadable namespace must look the same as one that does not exist.
    return object_ns && !lists_allocs_ ? Status(make_error(Code::NotFound, "{} not found", what)) : Status();
}

// Authorizes access to the variable at the request's path. A list request has no path and is always allowed;
// its results are filtered instead.
Status Authorizer::may_use_variable(const Caller& caller, const Message& request) const {
    const auto& path = path_.get(request);
    if (path.empty()) return {};
    auto what = required_.any_of;
    if (const auto* write = dynamic_cast<const cluster::VariableWriteRequest*>(&request))
        what =
            *acl::capability(acl::Scope::Variables,
                             write->action() == cluster::VariableWriteRequest::DELETE ? "destroy" : "write");
    return caller.rights.may_use_variable(what, requested_namespace(request), path) ? Status()
                                                                                    : permission_denied();
}

// Returns true for the operator RPCs that a client agent may call with its node secret: Node.List for DNS,
// and the RPCs with which it drains its own node (drain_on_shutdown).
bool Authorizer::allows_node(const model::Node& node, const Message& request) const {
    // Node.Allocations is allowed for any node ID, because its endpoint filters the results.
    if (method_ == "Node.List" || method_ == "Node.Allocations") return true;
    if (node_.get(request) != node.id()) return false;
    const auto* drain = dynamic_cast<const cluster::NodeUpdateDrainRequest*>(&request);
    return drain ? drain->has_drain_spec() && drain->start_at() == 0 && drain->duration() == 0
                 : method_ == "Node.Get";
}

}  // namespace drover::server
