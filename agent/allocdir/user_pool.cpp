// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/user_pool.h"

namespace drover::agent {

Result<UserPool::Lease> UserPool::take(uint64_t random) {
    std::lock_guard lock(mutex_);
    const uint64_t size = last_ < first_ ? 0 : uint64_t{last_} - first_ + 1;
    for (uint64_t i = 0; i < size; ++i) {
        const auto id = static_cast<uint32_t>(first_ + (random + i) % size);
        if (held_.insert(id).second) return Lease(*this, id);
    }
    return make_error(Code::ResourceExhausted,
                      "no user ID is available for the task: client.users {} to {} are all in use", first_,
                      last_);
}

void UserPool::hold(uint32_t id) {
    std::lock_guard lock(mutex_);
    held_.insert(id);
}

void UserPool::give_back(uint32_t id) {
    std::lock_guard lock(mutex_);
    held_.erase(id);
}

}  // namespace drover::agent
