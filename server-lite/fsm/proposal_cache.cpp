// SPDX-License-Identifier: Apache-2.0
#include "server-lite/fsm/proposal_cache.h"

namespace drover::server {

uint64_t ProposalCache::keep(std::string bytes, Command command) {
    const std::lock_guard lock(mutex_);
    waiting_.emplace(++tickets_, Kept{std::move(bytes), std::move(command)});
    return tickets_;
}

ProposalCache::Command ProposalCache::forget(uint64_t ticket) {
    const std::lock_guard lock(mutex_);
    const auto kept = (taken_.contains(ticket) ? taken_ : waiting_).extract(ticket);
    return kept ? kept.mapped().command : nullptr;
}

// Commands are applied in the order in which they were cached, unless proposing threads race. Searching the
// oldest few is therefore enough.
ProposalCache::Command ProposalCache::take(std::string_view bytes) {
    constexpr int kOvertakenMax = 32;
    const std::lock_guard lock(mutex_);
    auto one = waiting_.begin();
    for (int i = 0; i < kOvertakenMax && one != waiting_.end(); ++i, ++one)
        if (one->second.bytes == bytes) return taken_.insert(waiting_.extract(one)).position->second.command;
    return nullptr;
}

}  // namespace drover::server
