// SPDX-License-Identifier: Apache-2.0
#include "model/gangs.h"

#include <algorithm>
#include <map>

#include "model/equal.h"
#include "model/status.h"
#include "proto/model/job.pb.h"

namespace drover::model {

const GangPolicy& gang_policy(const Job& job, std::string_view gang) {
    for (const auto& policy : job.gangs())
        if (policy.name() == gang) return policy;
    return GangPolicy::default_instance();
}

bool recovers_together(const Job& job, std::string_view group) {
    const auto* found = job.gangs().empty() ? nullptr : find_group(job, group);
    return found && gang_policy(job, found->gang()).recovery() == kRecoveryTogether;
}

void set_default_gang_recovery(Job& job, const Job* stored) {
    if (job.type() != kJobTypeBatch) return;
    std::map<std::string, bool> exempt;  // by gang
    for (const auto& group : job.task_groups())
        if (!group.gang().empty())
            exempt[group.gang()] |= group.disconnect().has_replace() && !group.disconnect().replace();
    if (stored)
        for (const auto& group : stored->task_groups())
            if (exempt.contains(group.gang()) && gang_policy(*stored, group.gang()).recovery().empty())
                exempt[group.gang()] = true;

    const auto default_policy = [](const std::string& name) {
        GangPolicy policy;
        policy.set_name(name);
        policy.set_recovery(std::string(kRecoveryTogether));
        return policy;
    };
    // A program that reads a job, renames its gang and submits it also returns the policy that was added
    // here.
    const auto is_leftover = [&](const GangPolicy& policy) {
        return !exempt.contains(policy.name()) && same_message(policy, default_policy(policy.name()));
    };
    auto& policies = *job.mutable_gangs();
    policies.erase(std::remove_if(policies.begin(), policies.end(), is_leftover), policies.end());
    for (auto& policy : policies)
        if (const auto gang = exempt.extract(policy.name());
            gang && !gang.mapped() && policy.recovery().empty())
            policy.set_recovery(std::string(kRecoveryTogether));
    for (const auto& [name, is_exempt] : exempt)
        if (!is_exempt) *policies.Add() = default_policy(name);
}

}  // namespace drover::model
