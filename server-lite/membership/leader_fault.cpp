// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/leader_fault.h"

#include <algorithm>

#include "model/clock_skew.h"

namespace drover::server {

std::optional<LeaderFault> find_leader_fault(std::vector<FollowerView> followers, bool certificate_valid) {
    const size_t majority = (followers.size() + 1) / 2 + 1;
    size_t broken = 0;
    for (const auto& follower : followers) broken += follower.broken;

    std::erase_if(followers, [](const FollowerView& follower) { return !follower.clock_offset_ns; });
    std::ranges::sort(followers, {}, [](const FollowerView& follower) { return *follower.clock_offset_ns; });
    if (followers.size() >= majority) {
        // The successor has the median clock, so it will not be an outlier itself.
        const auto& behind = followers[majority - 1];
        const auto& ahead = followers[followers.size() - majority];
        const auto* median = *behind.clock_offset_ns < 0  ? &behind
                             : *ahead.clock_offset_ns > 0 ? &ahead
                                                          : nullptr;
        if (median && model::is_skewed(*median->clock_offset_ns))
            return LeaderFault{
                "its clock is " + model::describe_skew(-*median->clock_offset_ns) + " the majority's",
                median->id};
    }
    if (broken > 0 && !certificate_valid) return LeaderFault{"its certificate is not valid", ""};
    if (broken >= majority) return LeaderFault{"calls between it and a majority of the servers fail", ""};
    return std::nullopt;
}

}  // namespace drover::server
