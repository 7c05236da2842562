// SPDX-License-Identifier: Apache-2.0
#include "server-lite/access/onlooker.h"

namespace drover::server {

const Caller* Onlooker::caller() const {
    if (!caller_) {
        const auto found = callers_.of(state_, secret_);
        caller_ = found ? *found : nullptr;
    }
    return caller_->get();
}

bool Onlooker::reads(const std::string& ns) const {
    static const auto kNeed = acl::Need::parse("read-job").value();
    return caller() && caller()->rights.may(kNeed, ns);
}

bool Onlooker::reads_alloc(const std::string& id) const {
    if (const auto record = state_.alloc(id)) return reads(record->alloc->namespace_());
    // It was collected, and nobody knows its namespace any more.
    return caller() && caller()->rights.management();
}

}  // namespace drover::server
