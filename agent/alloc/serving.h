// SPDX-License-Identifier: Apache-2.0
// Decides whether an allocation of a service or system job serves requests. Pure.
#pragma once
#include <vector>

#include "agent/alloc/coordinator.h"
#include "agent/services/checks_view.h"
#include "proto/model/allocation.pb.h"

namespace drover::agent {

// `required_checks` is the number of checks that the group's updates wait for.
model::Serving assess_serving(const std::vector<TaskView>& tasks, const ChecksView& checks,
                              int required_checks);

}  // namespace drover::agent
