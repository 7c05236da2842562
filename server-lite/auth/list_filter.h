// SPDX-License-Identifier: Apache-2.0
// Sight: what of a list its caller sees: what stands in the namespace that the question names, or with "*" in
// all those where its policies allow it to look.
#pragma once
#include "server-lite/auth/token_resolver.h"

namespace drover::server {

class ListFilter {
 public:
    // `ns` as asked for; `need` is what the rows of other namespaces take.
    ListFilter(CallerPtr caller, const acl::RequiredCapability& need, std::string ns)
        : caller_(std::move(caller)),
          need_(need),
          namespace_(std::move(ns)),
          everywhere_(namespace_ == "*") {}

    const Caller& caller() const { return *caller_; }
    // Whether there may be anything to see. The door asks this itself where a method has one right.
    bool may_look() const {
        if (open_to_node() || need_.scope == acl::Scope::Variables) return true;
        return everywhere_ ? caller_->rights.may_in_any_namespace(need_)
                           : caller_->rights.may(need_, namespace_);
    }
    bool everywhere() const { return everywhere_; }
    const std::string& asked() const { return namespace_; }
    bool sees(std::string_view ns) const {
        if (!everywhere_) return ns == namespace_;
        return open_to_node() || caller_->rights.may(need_, ns);
    }
    bool sees_variable(const std::string& ns, const std::string& path) const {
        return (everywhere_ || ns == namespace_) && caller_->rights.may_use_variable(need_.any_of, ns, path);
    }

 private:
    bool open_to_node() const { return caller_->node && need_.client; }

    CallerPtr caller_;
    acl::RequiredCapability need_;
    std::string namespace_;
    bool everywhere_;
};

}  // namespace drover::server
