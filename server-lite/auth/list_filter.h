// SPDX-License-Identifier: Apache-2.0
// Filters a list to the requested namespace or, for "*", to all namespaces that the token may read.
#pragma once
#include "server-lite/auth/token_resolver.h"

namespace drover::server {

class ListFilter {
 public:
    // `ns` is the requested namespace. If it is "*", a row is included only if the caller has `need` in the
    // row's namespace.
    ListFilter(CallerPtr caller, const acl::RequiredCapability& need, std::string ns)
        : caller_(std::move(caller)),
          need_(need),
          namespace_(std::move(ns)),
          all_namespaces_(namespace_ == "*") {}

    const Caller& caller() const { return *caller_; }
    // Returns true if the caller has the capability in any requested namespace. RpcRouter has already checked
    // this for methods that require a single capability.
    bool permitted() const {
        if (open_to_node() || need_.scope == acl::Scope::Variables) return true;
        return all_namespaces_ ? caller_->rights.may_in_any_namespace(need_)
                               : caller_->rights.may(need_, namespace_);
    }
    bool all_namespaces() const { return all_namespaces_; }
    const std::string& requested_namespace() const { return namespace_; }
    bool includes(std::string_view ns) const {
        if (!all_namespaces_) return ns == namespace_;
        return open_to_node() || caller_->rights.may(need_, ns);
    }
    bool includes_variable(const std::string& ns, const std::string& path) const {
        return (all_namespaces_ || ns == namespace_) &&
               caller_->rights.may_use_variable(need_.any_of, ns, path);
    }

 private:
    bool open_to_node() const { return caller_->node && need_.client; }

    CallerPtr caller_;
    acl::RequiredCapability need_;
    std::string namespace_;
    bool all_namespaces_;
};

}  // namespace drover::server
