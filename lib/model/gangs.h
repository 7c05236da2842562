// SPDX-License-Identifier: Apache-2.0
// Reads the gang policies of a job, and fills in their defaults.
#pragma once
#include <string_view>

#include "model/fwd.h"

namespace drover::model {

class GangPolicy;

inline constexpr std::string_view kRecoveryTogether = "together";
inline constexpr std::string_view kRecoveryIndividual = "individual";

// Returns the job's `gang` block with that name, or an empty policy.
const GangPolicy& gang_policy(const Job& job, std::string_view gang);

// Returns true if the group is in a gang that is preempted, requeued and failed as a whole.
bool recovers_together(const Job& job, std::string_view group);

// Makes the gangs of a submitted batch job recover together, unless the job chooses otherwise. A gang that
// `stored` (the current version, or null) has without a recovery mode predates the setting, and is left
// alone, so that resubmitting its job is not a change.
void set_default_gang_recovery(Job& job, const Job* stored);

}  // namespace drover::model
